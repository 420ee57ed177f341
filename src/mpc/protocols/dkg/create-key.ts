/**
 * The proposer's side of key generation (`bzzz key create`). It chooses the participants, sends
 * them the proposal (the signed request) and waits for the key's certificate, which is the outcome
 * signed by all participants.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import type { Secret } from '../../../threshold/secret.ts';
import type { CreateKeyRequest } from '../../api/requests.ts';
import {
  hasInheritedList,
  requireListsToGuard,
  requireListsToReceive,
} from '../../changes/same-list.ts';
import { checkKeygen } from '../../policy/policy.ts';
import type { Plan } from '../../runtime/plan.ts';
import { planWithRetry } from '../../runtime/presence.ts';
import { proposeToAll, waitOrCancel } from '../../runtime/propose.ts';
import { failureError } from '../../runtime/wait.ts';
import type { KeygenProposal } from '../../types.ts';
import { admitOwnership, checkUnfinished } from './admit.ts';
import type { DkgContext } from './context.ts';
import { enrollmentRequest, hasMembersFor } from './enrollments.ts';
import { isNameTaken, KeygenSession } from './keygen-session.ts';
import { planKey } from './plan-key.ts';
import { openDkgSession } from './session.ts';

/**
 * Creates a key. If too few participants are available and peer discovery is failing, it starts an
 * enrollment: it issues a token with this host's addresses, and waits for other members to connect
 * with that token.
 * @returns the id of the new key.
 * @throws the errors of `planKey` and `checkKeygen`, before anything is sent or stored; a
 * participant's refusal; SESSION_FAILED, SESSION_EXPIRED, CANCELLED, INTERRUPTED; the errors of
 * `Enrollments.wait`.
 */
export async function createKey(
  request: CreateKeyRequest,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { deps, options } = context;
  const taken = (name: string): boolean => isNameTaken(name, context);
  // Normally, wait briefly for members to connect. If discovery is failing, start the enrollment at
  // once.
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
    const enrollment = enrollmentRequest(request, thrown, options, deps);
    if (enrollment === undefined) throw thrown;
    return context.enrollments.wait(enrollment, signal, async (timeoutMs, pool) => {
      const ready = planKey({ ...request, timeoutMs }, taken, options, { ...deps, pool });
      return runKeygen(ready, signal, context);
    });
  }
  return runKeygen(plan, signal, context);
}

/**
 * Runs the planned session and waits for the certificate.
 * @param scalar the private key to deal, if the plan imports one. The session takes it over and
 * wipes the caller's copy.
 * @throws the same errors as {@link createKey}.
 */
export async function runKeygen(
  plan: Plan<KeygenProposal>,
  signal: AbortSignal,
  context: DkgContext,
  scalar?: Secret,
): Promise<KeyId> {
  const { self, registry } = context;
  const taken = (name: string): boolean => isNameTaken(name, context);
  const { proposal } = plan.signed;
  const parties = proposal.parties.map(({ peerId }) => peerId);
  if (proposal.guard) await requireListsToGuard(proposal, undefined, context.deps);
  else if (hasInheritedList(context.deps)) await requireListsToReceive(parties, context.deps);
  await admitOwnership(proposal, plan.body.evidence, context.deps);
  if (parties.includes(self)) checkKeygen(proposal, registry.policy, taken);
  context.deps.protection.requireFirstHoldersListed(proposal.parties, context.deps.nameOf);
  checkUnfinished(proposal, false, context);
  const session = new KeygenSession(context, plan.signed, plan.body, scalar?.copy());
  scalar?.wipe();
  await openDkgSession(session, context);
  proposeToAll(session, plan.body, context);
  const outcome = await waitOrCancel(session, signal, context);
  if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
  return outcome.keyInfo.keyId;
}
