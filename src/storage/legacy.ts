/**
 * Opens the parts of an old data directory that are needed before its store can be migrated.
 * @module
 */
import { type DataDirPaths, exists } from './datadir.ts';
import { formatFile } from './format.ts';

/**
 * Release 0.1 created the store only at the daemon's first start. Its unused directories have
 * neither the `format` file nor the shares' key file.
 * @param hasPassphrase whether a passphrase protects the shares. If so, a missing key file proves
 * nothing, and an earlier store is assumed.
 */
export const neverHadStore = async (
  paths: DataDirPaths,
  hasPassphrase: boolean,
): Promise<boolean> =>
  !(hasPassphrase || (await exists(paths.shareKey)) || (await exists(formatFile(paths.db))));

/**
 * Completes the fields of `setup.cbor`. Release 0.5 wrote no checksum, and releases 0.6 and 0.7
 * omitted the empty `admins` of a joining host.
 */
export function completeSetup(fields: object, checksumOf: (setup: object) => string): object {
  const setup = { admins: [], ...fields };
  return 'checksum' in setup ? setup : { ...setup, checksum: checksumOf(setup) };
}
