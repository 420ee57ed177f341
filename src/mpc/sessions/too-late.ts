/**
 * The error for a denial or cancellation that cannot stop its request any more.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/** @param event what has already happened. */
export const tooLate = (sessionId: string, event: string): BzzzError =>
  new BzzzError('CONFLICT', `it is too late to stop session ${sessionId.slice(0, 16)}: ${event}`, {
    hint: `run \`bzzz session show ${sessionId.slice(0, 16)}\`, and assume that the request has taken effect`,
    details: { tooLate: true },
  });
