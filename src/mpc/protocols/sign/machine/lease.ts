/**
 * Leases within one signing session. They prevent two coordinators from each producing a signature
 * (S6), which could happen because two holders can take over from a silent coordinator at the same
 * time.
 *
 * Sending a signature share grants that coordinator a lease. Until the lease ends, the signer
 * refuses other coordinators and aggregates no other attempt. When two coordinators compete, the
 * one earlier in the takeover order wins. The later one abandons its attempt, releases its signers
 * and signs for the earlier one.
 *
 * arbiter.ts applies the same idea across several sessions of one request.
 * @module
 */
import type { PeerId, SessionId } from '../../../../base/brands.ts';
import { clearTimer, type StepContext, send, setTimer, signersOf } from './step-context.ts';
import type { Attempt, SigningState } from './types.ts';

/**
 * Sentinel for `by` in a `superseded` message: the coordinator has abandoned its attempt and
 * releases its signers from their leases.
 */
export const ABANDONED = '0'.repeat(64) as SessionId;
export const LEASE_TIMER = 'lease';

/**
 * Grants a lease when a share is sent. Each coordinator gets only one, so a coordinator that never
 * finishes cannot monopolize this signer.
 */
export function grantLease(context: StepContext, coordinator: PeerId): void {
  const { state, deps } = context;
  if (state.leasesGranted.has(coordinator)) return;
  state.leasesGranted.add(coordinator);
  state.leasedTo = coordinator;
  setTimer(context, LEASE_TIMER, deps.timing.leaseMs);
}

/** True if this party must not send a share to `coordinator` now. */
export function mustDecline({ state, deps }: StepContext, coordinator: PeerId): boolean {
  const { leasedTo, coordination, timeouts, session } = state;
  if (leasedTo !== undefined) return leasedTo !== coordinator;
  // Without this priority, three coordinators could sign for each other in a cycle and deadlock.
  const isCoordinating = coordination?.attempt !== undefined && timeouts === 0;
  return isCoordinating && isBefore(session, deps.self, coordinator);
}

/**
 * True if this party must not aggregate `attempt` now, because the lease holder may have a
 * signature.
 */
export function isLeasedElsewhere({ state, deps }: StepContext, attempt: Attempt): boolean {
  const { leasedTo, session } = state;
  const { coordinator } = attempt.slot;
  if (leasedTo === undefined || leasedTo === coordinator) return false;
  // If the lease holder has signed for our attempt, it has abandoned its own.
  const index = session.holders.get(leasedTo) ?? 0;
  return !(coordinator === deps.self && attempt.shares.has(index));
}

/** Abandons our own attempt in favour of an earlier coordinator. Our own share is still unsent. */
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
