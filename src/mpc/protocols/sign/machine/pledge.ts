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
import { type Context, clearTimer, send, setTimer, signersOf } from './draft.ts';
import type { Attempt, SigningState } from './types.ts';

/**
 * Sentinel for `by` in a `superseded` message: the coordinator has abandoned its attempt and
 * releases its signers from their leases.
 */
export const GAVE_UP = '0'.repeat(64) as SessionId;
export const PLEDGE = 'pledge';

/**
 * Grants a lease when a share is sent. Each coordinator gets only one, so a coordinator that never
 * finishes cannot monopolize this signer.
 */
export function pledge(context: Context, driver: PeerId): void {
  const { state, deps } = context;
  if (state.pledged.has(driver)) return;
  state.pledged.add(driver);
  state.pledgedTo = driver;
  setTimer(context, PLEDGE, deps.timing.bindsMs);
}

/** True if this party must not send a share to `coordinator` now. */
export function isTaken({ state, deps }: Context, driver: PeerId): boolean {
  const { pledgedTo, drive, waits, session } = state;
  if (pledgedTo !== undefined) return pledgedTo !== driver;
  // Without this priority, three coordinators could sign for each other in a cycle and deadlock.
  const isAtWork = drive?.attempt !== undefined && waits === 0;
  return isAtWork && isBefore(session, deps.self, driver);
}

/**
 * True if this party must not aggregate `attempt` now, because the lease holder may have a
 * signature.
 */
export function isPledgedElsewhere({ state, deps }: Context, attempt: Attempt): boolean {
  const { pledgedTo, session } = state;
  const { driver } = attempt.slot;
  if (pledgedTo === undefined || pledgedTo === driver) return false;
  // If the lease holder has signed for our attempt, it has abandoned its own.
  const index = session.holders.get(pledgedTo) ?? 0;
  return !(driver === deps.self && attempt.shares.has(index));
}

/** Abandons our own attempt in favour of an earlier coordinator. Our own share is still unsent. */
export function giveWay(context: Context, driver: PeerId): void {
  const { state, deps } = context;
  if (state.drive === undefined || !isBefore(state.session, driver, deps.self)) return;
  if (state.pledged.has(driver)) return;
  const own = [...state.attempts.values()].filter(({ slot }) => slot.driver === deps.self);
  for (const { id } of own) state.attempts.delete(id);
  state.drive = undefined;
  clearTimer(context, 'drive');
  setTimer(context, 'takeover', state.turn * deps.timing.rankMs);
  const signers = own.flatMap(signersOf).filter((peer) => peer !== driver);
  send(context, signers, { kind: 'superseded', by: GAVE_UP });
}

export function endPledge(context: Context): void {
  context.state.pledgedTo = undefined;
  clearTimer(context, PLEDGE);
}

function isBefore(
  { proposer, ranked }: SigningState['session'],
  one: PeerId,
  other: PeerId,
): boolean {
  const order = [proposer, ...ranked];
  return order.indexOf(one) < order.indexOf(other);
}
