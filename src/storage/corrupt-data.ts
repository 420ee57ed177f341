/**
 * The error for corrupt data in this host's data directory. It uses the code BAD_MESSAGE, like
 * malformed data from peers.
 * @module
 */
import { BzzzError, errorText } from '../base/errors.ts';

/** @param what the name of the file or database row. */
export const corruptData = (what: string, cause: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', `${what} was altered or cut short`, {
    why: `a file in the data directory of this host is damaged: ${errorText(cause)}`,
    cause,
    hint: 'keep the data directory; `bzzz restore FILE --passphrase-file F --force`',
  });
