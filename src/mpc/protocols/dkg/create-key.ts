/**
 * Creates a key as its proposer: plans it, sends the proposal to the parties, and waits for the
 * certificate. Refreshes, reshares and repairs send their proposals from here too.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import type { CreateKeyRequest } from '../../api/requests.ts';
import { checkKeygen } from '../../policy/policy.ts';
import type { Plan } from '../../runtime/plan.ts';
import { planWithRetry } from '../../runtime/presence.ts';
import { proposeToAll, waitOrCancel } from '../../runtime/propose.ts';
import { failureError } from '../../runtime/wait.ts';
import type { KeygenProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { enrollmentRequest, hasMembersFor } from './enrollments.ts';
import { isNameTaken, KeygenSession } from './keygen-session.ts';
import { planKey } from './plan-key.ts';
import { openDkgSession } from './session.ts';

/**
 * Waits for parties (`enrollments.ts`) when there are too few and discovery itself fails.
 * @returns the id of the certified key.
 * @throws what `planKey` and `checkKeygen` throw, before anything is sent or remembered; the
 * refusal of a party; SESSION_FAILED, SESSION_EXPIRED, CANCELLED; INTERRUPTED; what `Gatherings`
 * throw.
 */
export async function createKey(
  request: CreateKeyRequest,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { deps, options } = context;
  const taken = (name: string): boolean => isNameTaken(name, context);
  // Where discovery itself fails, the operator learns that at once, and the key waits for longer.
  const shouldWait = (): boolean =>
    hasMembersFor(request, deps) &&
    (request.participants !== undefined || deps.pool.discoveryError() === undefined);
  let plan: Plan<KeygenProposal>;
  try {
    plan = await planWithRetry(
      () => planKey(request, taken, options, deps),
      shouldWait,
      deps,
      signal,
    );
  } catch (thrown) {
    const wish = enrollmentRequest(request, thrown, options, deps);
    if (wish === undefined) throw thrown;
    return context.enrollments.wait(wish, signal, async (timeoutMs, pool) => {
      const ready = planKey({ ...request, timeoutMs }, taken, options, { ...deps, pool });
      return runKeygen(ready, signal, context);
    });
  }
  return runKeygen(plan, signal, context);
}

/**
 * Sends the proposal to the parties and waits for the certificate.
 * @throws as {@link createKey}.
 */
export async function runKeygen(
  plan: Plan<KeygenProposal>,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { self, registry } = context;
  const taken = (name: string): boolean => isNameTaken(name, context);
  const { proposal } = plan.signed;
  const parties = proposal.parties.map(({ peerId }) => peerId);
  if (parties.includes(self)) checkKeygen(proposal, registry.policy, taken);
  const session = await openDkgSession(new KeygenSession(context, plan.signed, plan.body), context);
  proposeToAll(session, plan.body, context);
  const outcome = await waitOrCancel(session, signal, context);
  if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
  return outcome.keyInfo.keyId;
}
