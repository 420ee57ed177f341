/**
 * The error for corrupt data in this host's data directory. It uses the code BAD_MESSAGE, like
 * malformed data from peers.
 * @module
 */

import { BzzzError, errorText } from './errors.ts';
import { RESTORE_OR_SALVAGE } from './hints.ts';

/** @param what the name of the file or database row. */
export const corruptData = (what: string, cause: unknown, hint = RESTORE_OR_SALVAGE): BzzzError =>
  new BzzzError('BAD_MESSAGE', `${what} is corrupt or truncated`, {
    why: `cannot decode a file in the data directory: ${errorText(cause)}`,
    cause,
    hint,
  });
