/**
 * The error for an outgoing message that exceeds its size limit.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';

/** Input limits should prevent this, so the hint asks for a bug report. */
export const tooLong = (topic: string, { length }: Uint8Array, maxBytes: number): BzzzError =>
  new BzzzError('TOO_LARGE', `a message to other hosts is too long (${topic})`, {
    why: `${length} bytes, at most ${maxBytes}`,
    hint: REPORT_IT,
  });
