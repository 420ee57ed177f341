/**
 * Salvages the small files of a data directory. An unencrypted key is short and can be checked, so
 * one flipped bit in it is corrected by exhaustive search.
 * @module
 */
import { parseOwnTlsKey } from '../../auth/listener/tls-identity.ts';
import type { PeerId } from '../../base/brands.ts';
import type { KeyValue } from '../../base/ports.ts';
import { KEK_HEADER_ROW, kekSourceKind, type Owner, unlockKek } from '../../mpc/keys/kek.ts';
import { KEY_BYTES } from '../../mpc/keys/sharefile.ts';
import { decodeGenesis, type Genesis } from '../../roster/genesis.ts';
import { loadGenesis, loadInvitation } from '../../storage/cluster.ts';
import { type DataDirPaths, readPrivateFile, writePrivateFile } from '../../storage/datadir.ts';
import { encryptedFor } from '../../storage/host-keys.ts';
import { decodeIdentity, loadPeerId } from '../../storage/identity.ts';
import { withFlippedBit } from '../../storage/leveldb/crc32c.ts';
import { loadPendingSetup } from '../../storage/pending-setup.ts';
import { beyondRepair, unlessCorrupt } from './unless-corrupt.ts';

const FILE_BYTES = 2 ** 20;
/** More than any unencrypted key. It bounds the search. */
const SEARCH_BYTES = 256;

export interface SalvagedHost {
  readonly self: PeerId;
  readonly genesis: Genesis;
  readonly warnings: readonly string[];
}

type Check = (bytes: Uint8Array) => unknown;

async function correct(bytes: Uint8Array, isValid: Check): Promise<Uint8Array | undefined> {
  if (await isValid(bytes)) return bytes;
  for (let bit = 0; bytes.length <= SEARCH_BYTES && bit < 8 * bytes.length; bit++) {
    const candidate = withFlippedBit(bytes, bit);
    if (await isValid(candidate)) return candidate;
    candidate.fill(0);
  }
  return undefined;
}

async function shareKeyCheck(root: KeyValue, path: string, owner: Owner): Promise<Check> {
  const row = await root.sub('shares').get(KEK_HEADER_ROW);
  if (row === undefined || kekSourceKind(row) !== 'file') return () => true;
  return (key) => {
    const read = async () => [new Uint8Array(key)];
    return (
      key.length === KEY_BYTES &&
      unlessCorrupt(() => unlockKek(row, { kind: 'file', path, read }, owner))
    );
  };
}

/** @param root the salvaged rows. */
export async function salvageHostFiles(
  paths: DataDirPaths,
  staged: DataDirPaths,
  root: KeyValue,
): Promise<SalvagedHost> {
  /** @returns false if the file exists but is lost. */
  const copy = async (name: keyof DataDirPaths, isValid: Check): Promise<boolean> => {
    const bytes = await readPrivateFile(paths[name], FILE_BYTES);
    const valid = bytes && (await correct(bytes, isValid));
    if (valid) await writePrivateFile(staged[name], valid, 'create');
    for (const secret of [bytes, valid]) secret?.fill(0);
    return bytes === undefined || valid !== undefined;
  };
  const copyKey = async (name: 'identityKey' | 'httpKey', isValid: Check): Promise<boolean> =>
    copy(name, (await unlessCorrupt(() => encryptedFor(paths, name))) ? () => true : isValid);

  await copyKey('identityKey', decodeIdentity);
  const self = await loadPeerId(staged);
  if (self === undefined) throw beyondRepair(paths.identityKey);

  const invitation = await unlessCorrupt(() => loadInvitation(paths));
  const row = await root.sub('roster').get('genesis');
  const genesis =
    (await unlessCorrupt(() => row && decodeGenesis(row))) ??
    invitation?.genesis ??
    (await unlessCorrupt(() => loadGenesis(paths)));
  if (genesis === undefined) throw beyondRepair(paths.genesis);
  await writePrivateFile(staged.genesis, genesis.bytes, 'create');

  const owner = { self, clusterId: genesis.clusterId };
  if (!(await copy('shareKey', await shareKeyCheck(root, paths.shareKey, owner))))
    throw beyondRepair(paths.shareKey);

  const warnings: string[] = [];
  if (!(await copyKey('httpKey', parseOwnTlsKey)))
    warnings.push('the TLS key is lost; give each API client a new token (`bzzz token create`)');
  if (!(await copy('invitation', () => invitation)))
    warnings.push('the invitation is lost; run `bzzz join INVITATION` again');
  const setup = await unlessCorrupt(() => loadPendingSetup(paths));
  if (!(await copy('setup', () => setup))) {
    // Without the file, the host would join a cluster that it was told to check.
    if (invitation !== undefined) throw beyondRepair(paths.setup);
    warnings.push(
      'the options --admin and --recovery are lost; run `bzzz status` to check that they were applied',
    );
  }
  return { self, genesis, warnings };
}
