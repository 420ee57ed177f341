/**
 * Decides which session a holder works on when several are for the same request (S6). Pure;
 * party/running/arbiter.ts runs it.
 *
 * A holder that has released no share for the request works on the session with the lowest id. A
 * holder that has sent a driver its share stays with that session as long as it waits for that
 * driver, because the signature may be on its way; then it yields too, so in the end every holder
 * works on the lowest id. Sessions of a newer epoch of the key come before all others: hosts with
 * new shares do not join an older one, which may then end only by its deadline. A stuck session
 * comes after all others: some holders refused it, and with those that are away too few are left.
 * A driver is not bound while its own share has not left it, so of two hosts that ask at once, one
 * signs for the other. Sessions that asked for a fresh signature are not arbitrated.
 *
 * The rule only limits how many signatures are made: nonces are safe without it, and all readers
 * choose the same result by its CID.
 *
 * | input    | effect on the session                                                        |
 * | -------- | ---------------------------------------------------------------------------- |
 * | opened   | it is live                                                                   |
 * | released | it binds this holder to a driver for a while; once for each driver           |
 * | gone     | it no longer binds this holder to that driver                                |
 * | stuck    | it comes after the others                                                    |
 * | able     | it no longer does: enough holders are there again                            |
 * | ended    | it is no longer live                                                         |
 * | tick     | none; bonds may have run out                                                 |
 * @module
 */
import type { Millis, PeerId, RequestId, SessionId } from '../../../../base/brands.ts';
import { compareText } from '../../../../base/bytes.ts';

interface Bond {
  readonly driver: PeerId;
  readonly until: Millis;
}

/**
 * The session that another one stands back for.
 * @property bound a share of this node has left for it: a signature of the session that stands back
 * would be a second one.
 */
export interface StandBack {
  readonly by: SessionId;
  readonly bound: boolean;
}

interface LiveSession {
  readonly sid: SessionId;
  readonly epoch: number;
  readonly stuck: boolean;
  /** One for each driver that has a share; they run out and are not renewed. */
  readonly bonds: readonly Bond[];
  readonly standBack: StandBack | undefined;
}

/** The live sessions, by request. */
export type ArbiterState = ReadonlyMap<RequestId, readonly LiveSession[]>;

/** A share is about to leave for its driver. The arbiter gets this before the next input is fed. */
export interface Released {
  readonly type: 'released';
  readonly driver: PeerId;
  /** How long this party waits for the driver's signature, in ms. */
  readonly bindsMs: number;
}

/** Events of a session. */
export type ArbiterEvent =
  | { readonly type: 'opened' | 'stuck' | 'able' | 'ended' | 'tick' }
  | Released
  /** The driver cannot be reached, so it cannot send a signature made with the share. */
  | { readonly type: 'gone'; readonly driver: PeerId };

/** An event with its request, session and time; `now` is monotonic. */
export type ArbiterInput = ArbiterEvent & {
  readonly requestId: RequestId;
  /** The session; any for `gone` and `tick`. */
  readonly sid: SessionId;
  /** The epoch of the key that it signs with. @default 0 */
  readonly epoch?: number;
  readonly now: Millis;
};

/** A session whose standing changed; at work when it is undefined. */
export interface Ruling {
  readonly sid: SessionId;
  readonly standBack: StandBack | undefined;
}

/** The sessions after a step, and the rulings to pass on. */
export interface ArbiterStep {
  readonly state: ArbiterState;
  readonly rulings: readonly Ruling[];
  /** Feed a `tick` for this request after this time, in ms: a bond runs out then. */
  readonly recheckMs: number | undefined;
}

/** No session yet. */
export const NO_SESSIONS: ArbiterState = new Map();

/** One step. Repeated and unknown sessions change nothing. */
export function stepArbiter(state: ArbiterState, input: ArbiterInput): ArbiterStep {
  const { requestId, now } = input;
  const live = change(state.get(requestId) ?? [], input);
  const bound = live.filter((one) => boundMs(one, now) > 0);
  const winner = lowest(bound.length > 0 ? bound : live);
  const back = winner === undefined ? undefined : { by: winner, bound: bound.length > 0 };
  const ruled = live.map((one) => ({ ...one, standBack: one.sid === winner ? undefined : back }));
  const rulings = ruled
    .filter((one, i) => !isSame(one.standBack, live[i]?.standBack))
    .map(({ sid, standBack }) => ({ sid, standBack }));
  const next = new Map(state);
  if (ruled.length > 0) next.set(requestId, ruled);
  else next.delete(requestId);
  const waits = bound.length > 0 && live.length > 1;
  const untilFree = Math.max(1, ...bound.map((one) => boundMs(one, now)));
  return { state: next, rulings, recheckMs: waits ? untilFree : undefined };
}

function change(live: readonly LiveSession[], input: ArbiterInput): readonly LiveSession[] {
  const { sid, epoch = 0 } = input;
  switch (input.type) {
    case 'opened': {
      const known = live.some((one) => one.sid === sid);
      return known
        ? live
        : [...live, { sid, epoch, stuck: false, bonds: [], standBack: undefined }];
    }
    case 'released':
      return live.map((one) => (one.sid === sid ? bind(one, input.driver, input) : one));
    case 'gone':
      return live.map((one) => ({
        ...one,
        bonds: one.bonds.filter(({ driver }) => driver !== input.driver),
      }));
    case 'stuck':
    case 'able':
      return live.map((one) => (one.sid === sid ? { ...one, stuck: input.type === 'stuck' } : one));
    case 'ended':
      return live.filter((one) => one.sid !== sid);
    case 'tick':
      return live;
  }
}

function bind(
  one: LiveSession,
  driver: PeerId,
  { now, bindsMs }: { readonly now: Millis; readonly bindsMs: number },
): LiveSession {
  if (one.bonds.some((bond) => bond.driver === driver)) return one;
  return { ...one, bonds: [...one.bonds, { driver, until: (now + bindsMs) as Millis }] };
}

/** How long a session still binds this node, in ms; 0 when it does not. */
const boundMs = ({ bonds }: LiveSession, now: Millis): number =>
  Math.max(0, ...bonds.map(({ until }) => until - now));

/** The session of the newest epoch with the lowest id; a stuck one only if all are. */
const lowest = (live: readonly LiveSession[]): SessionId | undefined =>
  [...live].sort(
    (a, b) => b.epoch - a.epoch || Number(a.stuck) - Number(b.stuck) || compareText(a.sid, b.sid),
  )[0]?.sid;

const isSame = (a: StandBack | undefined, b: StandBack | undefined): boolean =>
  a?.by === b?.by && a?.bound === b?.bound;
