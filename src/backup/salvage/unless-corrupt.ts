/**
 * Lets the daemon's own loaders decide which data is usable.
 * @module
 */
import { BzzzError, systemCode } from '../../base/errors.ts';
import { RESTORE_OR_JOIN } from '../../base/hints.ts';

export const beyondRepair = (what: string): BzzzError =>
  new BzzzError('STORE_CORRUPT', `${what} is corrupt and cannot be salvaged`, {
    why: 'too much of it is lost; nothing was changed',
    hint: RESTORE_OR_JOIN,
  });

/** Returns undefined if `load` rejects its data. I/O errors and newer formats are still thrown. */
export async function unlessCorrupt<T>(load: () => T | Promise<T>): Promise<T | undefined> {
  try {
    return await load();
  } catch (thrown) {
    if (!(thrown instanceof BzzzError) || thrown.code === 'SCHEMA_TOO_NEW') throw thrown;
    if (/^(?:E[A-Z]+|LEVEL_\w+)$/.test(systemCode(thrown.cause))) throw thrown;
    return undefined;
  }
}
