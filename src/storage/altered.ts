/**
 * The error for data of this host that cannot be read. It has the code of bad data from others.
 * @module
 */
import { BzzzError, errorText } from '../base/errors.ts';

/** @param what names the file or the row. */
export const altered = (what: string, cause: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', `${what} was altered or cut short`, {
    why: `a file in the data directory of this host is damaged: ${errorText(cause)}`,
    cause,
    hint: 'keep the data directory; `bzzz restore FILE --passphrase-file F --force`',
  });
