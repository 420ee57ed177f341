/**
 * Keeps two drivers of one session from making a signature each (S6). A holder takes over when it
 * hears nothing of a driver, and two may do so at the same moment. So a share pledges its holder to
 * the driver that gets it: for a while the holder signs for no other driver and completes no other
 * attempt. Between two drivers the earlier one has priority: the later one gives up its attempt,
 * signs for the earlier one, and frees the signers that it had.
 *
 * arbiter.ts does the same between several sessions of one request.
 * @module
 */
import type { PeerId, SessionId } from '../../../../base/brands.ts';
import { type Context, clearTimer, send, setTimer, signersOf } from './draft.ts';
import type { Attempt, SigningState } from './types.ts';

/**
 * Stands for another session in the message with which a driver frees its signers: it gave up the
 * attempt that it has their shares for.
 */
export const GAVE_UP = '0'.repeat(64) as SessionId;
/** The timer that ends a pledge. */
export const PLEDGE = 'pledge';

/**
 * A share of this party leaves for an attempt of `driver`. Only the first one is a pledge: a driver
 * that never finishes would otherwise keep this party for itself.
 */
export function pledge(context: Context, driver: PeerId): void {
  const { state, deps } = context;
  if (state.pledged.has(driver)) return;
  state.pledged.add(driver);
  state.pledgedTo = driver;
  setTimer(context, PLEDGE, deps.timing.bindsMs);
}

/** Whether this party has to refuse its share to a driver. */
export function isTaken({ state, deps }: Context, driver: PeerId): boolean {
  const { pledgedTo, drive, waits, session } = state;
  if (pledgedTo !== undefined) return pledgedTo !== driver;
  // Without this, three drivers could sign for each other in a circle, and all would wait.
  const isAtWork = drive?.attempt !== undefined && waits === 0;
  return isAtWork && isBefore(session, deps.self, driver);
}

/** Whether this party must not complete an attempt now, because another one may be complete. */
export function isPledgedElsewhere({ state, deps }: Context, attempt: Attempt): boolean {
  const { pledgedTo, session } = state;
  const { driver } = attempt.slot;
  if (pledgedTo === undefined || pledgedTo === driver) return false;
  // A later driver that signs for this one has given up its own attempt.
  const index = session.holders.get(pledgedTo) ?? 0;
  return !(driver === deps.self && attempt.shares.has(index));
}

/** This party stops driving for an earlier driver. Its own share has not left it. */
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

/** This party is free again. */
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
