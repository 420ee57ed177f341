/**
 * Signing with keys of policy `approve`, where the operator of each holder decides whether that
 * holder signs. The machine calls this with the operator's approval.
 *
 * | this holder | input                        | next                                           |
 * | ----------- | ---------------------------- | ---------------------------------------------- |
 * | waiting     | approved, with its share     | signing: it drives at once                     |
 * | waiting     | withdraw, with the reason    | failed; the others get the refusal             |
 * | waiting     | a verifying result           | completed, like every party                    |
 * | waiting     | cancel, timer `deadline`     | cancelled, expired, like every party           |
 * | waiting     | a driver's request           | waiting: no commitment is made without a share |
 *
 * A holder that waits has no share in its machine, so no message from a peer can make it sign. The
 * approval that comes last completes the signers, so that holder drives: the other drivers repeat
 * their requests too seldom.
 * @module
 */
import { assert } from '../../../../base/errors.ts';
import type { KeyShare } from '../../../types.ts';
import { type Context, clearTimer, event } from './draft.ts';
import { startAttempt } from './drive.ts';

/** Starts signing with the share that the operator released; does nothing after the end. */
export function onApproved(context: Context, share: KeyShare): void {
  const { state, deps } = context;
  const { session, phase } = state;
  if ((phase !== 'ready' && phase !== 'running') || session.start.share !== undefined) return;
  assert(session.holders.get(deps.self) === share.index, 'the share of this holder');
  state.session = { ...session, start: { ...session.start, share } };
  event(context, 'approved');
  if (phase !== 'running' || state.supersededBy !== undefined) return;
  clearTimer(context, 'drive');
  startAttempt(context);
}
