/**
 * The error for a message that is too long to be sent to other hosts.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';

/** No input may be that long, so this is a fault of the program. */
export const tooLong = (topic: string, { length }: Uint8Array, most: number): BzzzError =>
  new BzzzError('TOO_LARGE', `a message to other hosts is too long (${topic})`, {
    why: `${length} bytes, at most ${most}`,
    hint: REPORT_IT,
  });
