/**
 * Operator approval in the signing state machine. For a key with the `approve` policy, each
 * holder's operator decides whether that holder signs. Until then the machine does not have the key
 * share, so no message from a peer can make it sign.
 *
 * | input while approval is pending | result                                         |
 * | ------------------------------- | ---------------------------------------------- |
 * | `approved`, with the key share  | starts an attempt as coordinator               |
 * | `withdraw`, with a reason       | fails, and sends the refusal to the others     |
 * | a valid signature               | completes, like any other party                |
 * | `cancel` or the deadline        | is cancelled or expires, like any other party  |
 * | a coordinator's request         | keeps waiting; a commitment requires the share |
 *
 * An approval may be the last one needed, so the approved holder coordinates at once instead of
 * waiting for another coordinator to repeat its request.
 * @module
 */
import { assert } from '../../../../base/errors.ts';
import type { KeyShare } from '../../../types.ts';
import { startAttempt } from './coordinator.ts';
import { clearTimer, emit, type StepContext } from './step-context.ts';

/**
 * Starts signing with the key share that the operator released. Does nothing if the session has
 * ended.
 */
export function onApproved(context: StepContext, share: KeyShare): void {
  const { state, deps } = context;
  const { session, phase } = state;
  if ((phase !== 'ready' && phase !== 'running') || session.start.share !== undefined) return;
  assert(session.holders.get(deps.self) === share.index, 'the share of this holder');
  state.session = { ...session, start: { ...session.start, share } };
  emit(context, 'approved');
  if (phase !== 'running' || state.supersededBy !== undefined) return;
  clearTimer(context, 'coordinator');
  startAttempt(context);
}
