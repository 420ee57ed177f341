/**
 * Leases within one signing session. If a coordinator stops responding, other hosts take over in a
 * fixed order, and two may do so at the same time. Leases prevent both coordinators from producing
 * a signature (invariant S6 in src/INVARIANTS.md).
 *
 * A signer that sends a signature share grants that coordinator a lease. Until the lease ends, the
 * signer refuses other coordinators and does not aggregate the shares of their attempts. When two
 * coordinators compete, the one that is earlier in the takeover order wins. The later coordinator
 * abandons its attempt, releases its signers and signs for the winner.
 *
 * arbiter.ts applies the same idea across several sessions of one request.
 * @module
 */
import type { PeerId, SessionId } from '../../../../base/brands.ts';
import { itemAt, listItems } from './items.ts';
import { clearTimer, type StepContext, send, setTimer, signersOf } from './step-context.ts';
import type { Attempt, Items, SigningState } from './types.ts';

/**
 * Sentinel for `by` in a `superseded` message: the coordinator has abandoned its attempt and
 * releases its signers from their leases.
 */
export const ABANDONED = '0'.repeat(64) as SessionId;
export const LEASE_TIMER = 'lease';

/**
 * Grants a lease when a share is sent. Each coordinator gets only one lease, so a coordinator that
 * never finishes cannot monopolize this signer.
 */
export function grantLease(context: StepContext, coordinator: PeerId): void {
  const { state, deps } = context;
  if (state.leasesGranted.has(coordinator)) return;
  state.leasesGranted.add(coordinator);
  state.leasedTo = coordinator;
  setTimer(context, LEASE_TIMER, deps.timing.leaseMs);
}

/**
 * Tells a coordinator for which items this party is busy with another session.
 * @returns the other items.
 */
export function declineSuperseded(context: StepContext, coordinator: PeerId, items: Items): Items {
  const byWinner = Map.groupBy(items, (item) => itemAt(context.state, item).supersession?.by);
  for (const [by, lost] of byWinner) if (by !== undefined) decline(context, coordinator, by, lost);
  return byWinner.get(undefined) ?? [];
}

/**
 * Tells a coordinator if this party is busy with another session or coordinator.
 * @returns the items for which it may send that coordinator a share.
 */
export function declineIfBusy(context: StepContext, coordinator: PeerId, items: Items): Items {
  const rest = declineSuperseded(context, coordinator, items);
  if (rest.length === 0 || !mustDecline(context, coordinator)) return rest;
  decline(context, coordinator, context.state.session.sid, rest);
  return [];
}

function decline(context: StepContext, coordinator: PeerId, by: SessionId, items: Items): void {
  const listed = listItems(context.state.session, items);
  send(context, [coordinator], { kind: 'superseded', by, ...listed });
}

function mustDecline({ state, deps }: StepContext, coordinator: PeerId): boolean {
  const { leasedTo, coordination, timeouts, session } = state;
  if (leasedTo !== undefined) return leasedTo !== coordinator;
  // While its own attempt is under way, a coordinator declines those that are later in the takeover
  // order. Otherwise three coordinators could sign for each other in a cycle and deadlock.
  const isCoordinating = coordination?.attempt !== undefined && timeouts === 0;
  return isCoordinating && isBefore(session, deps.self, coordinator);
}

/**
 * True if this party must not aggregate `attempt` now, because another coordinator holds our lease
 * and may already have a signature.
 */
export function isLeasedElsewhere({ state, deps }: StepContext, attempt: Attempt): boolean {
  const { leasedTo, session } = state;
  const { coordinator } = attempt.slot;
  if (leasedTo === undefined || leasedTo === coordinator) return false;
  // If the coordinator that holds our lease has signed for our attempt, it has abandoned its own
  // attempt.
  const index = session.holders.get(leasedTo) ?? 0;
  return !(coordinator === deps.self && attempt.shares.has(index));
}

/**
 * Abandons our own attempt in favour of a coordinator that is earlier in the takeover order. This
 * is safe because we have not sent our own share for that attempt.
 */
export function yieldToCoordinator(context: StepContext, coordinator: PeerId): void {
  const { state, deps } = context;
  if (state.coordination === undefined || !isBefore(state.session, coordinator, deps.self)) return;
  if (state.leasesGranted.has(coordinator)) return;
  const own = [...state.attempts.values()].filter(({ slot }) => slot.coordinator === deps.self);
  for (const { id } of own) state.attempts.delete(id);
  state.coordination = undefined;
  clearTimer(context, 'coordinator');
  setTimer(context, 'takeover', state.takeoverRank * deps.timing.takeoverMs);
  const signers = own.flatMap(signersOf).filter((peer) => peer !== coordinator);
  send(context, signers, { kind: 'superseded', by: ABANDONED });
}

/**
 * Discards this coordinator's attempts if it was paused for so long that the other holders may have
 * signed without it. The shares that wait in its socket would make a second signature. The overdue
 * timer starts a new attempt instead, to which a holder that has the result replies with it.
 *
 * This happens once per session, or an overloaded host might never finish an attempt.
 * @returns true if it discarded them.
 */
export function discardIfPaused({ state, deps }: StepContext): boolean {
  const overdueAt = state.coordination?.overdueAt;
  if (overdueAt === undefined || state.wasPaused || deps.now() < overdueAt) return false;
  const { holders, start } = state.session;
  // A coordinator that has signed for another one postpones its timer, which is then not overdue.
  const isPostponed = state.leasedTo !== undefined && state.leasedTo !== deps.self;
  if (isPostponed || holders.size === start.key.threshold) return false;
  state.wasPaused = true;
  for (const { id, slot } of [...state.attempts.values()]) {
    if (slot.coordinator === deps.self) state.attempts.delete(id);
  }
  return true;
}

export function endLease(context: StepContext): void {
  context.state.leasedTo = undefined;
  clearTimer(context, LEASE_TIMER);
}

function isBefore(
  { proposer, ranked }: SigningState['session'],
  peer: PeerId,
  other: PeerId,
): boolean {
  const order = [proposer, ...ranked];
  return order.indexOf(peer) < order.indexOf(other);
}
