/**
 * Leases across sessions: a pure state machine that picks the one session a holder works on when
 * several sessions sign the same request (S6). The other sessions are superseded and yield to it.
 *
 * Sessions are preferred in this order:
 * 1. A session with a lease. Sending a signature share grants its coordinator a short lease,
 *    because the signature may already be on its way. A coordinator's own share starts no lease
 *    until it is sent, so when two hosts request at once, one can still sign for the other.
 * 2. The newest key epoch. Hosts with new shares do not join an older session, which might then run
 *    until its deadline.
 * 3. A session that is not stuck. It is stuck if refusals and offline holders leave too few
 *    signers.
 * 4. The lowest session id. Leases expire, so all holders converge on the same session.
 *
 * Requests for a fresh signature are not arbitrated. Arbitration only limits duplicate signatures:
 * nonces are safe without it, and all readers pick the same result by its CID.
 *
 * | input    | meaning                                                          |
 * | -------- | ---------------------------------------------------------------- |
 * | opened   | the session became active                                        |
 * | released | a share was sent; grants a lease, once per coordinator           |
 * | gone     | the coordinator disconnected; ends its leases                    |
 * | stuck    | too few holders are available                                    |
 * | able     | enough holders are available again                               |
 * | ended    | the session is no longer active                                  |
 * | tick     | time has passed, so leases may have expired                      |
 * @module
 */
import type { Millis, PeerId, RequestId, SessionId } from '../../../../base/brands.ts';
import { compareText } from '../../../../base/bytes.ts';

interface Bond {
  readonly driver: PeerId;
  readonly until: Millis;
}

/**
 * Tells a session that it must yield to another.
 * @property by the session that takes priority.
 * @property leased true if this node has sent a share in that session, so that finishing the
 * yielding session could produce a second signature.
 */
export interface StandBack {
  readonly by: SessionId;
  readonly bound: boolean;
}

interface LiveSession {
  readonly sid: SessionId;
  readonly epoch: number;
  readonly stuck: boolean;
  /** One lease for each coordinator that was sent a share. Leases are never renewed. */
  readonly bonds: readonly Bond[];
  readonly standBack: StandBack | undefined;
}

/** The active sessions of each request. */
export type ArbiterState = ReadonlyMap<RequestId, readonly LiveSession[]>;

/**
 * A signature share is about to be sent. The arbiter must see this before the session's next input.
 */
export interface Released {
  readonly type: 'released';
  readonly driver: PeerId;
  /** How long this party waits for the coordinator's signature. */
  readonly bindsMs: number;
}

export type ArbiterEvent =
  | { readonly type: 'opened' | 'stuck' | 'able' | 'ended' | 'tick' }
  | Released
  /** The coordinator is unreachable, so it cannot deliver a signature made from the share. */
  | { readonly type: 'gone'; readonly driver: PeerId };

/** An event with its request and session. `now` is monotonic time. */
export type ArbiterInput = ArbiterEvent & {
  readonly requestId: RequestId;
  /** Ignored for `gone` and `tick`. */
  readonly sid: SessionId;
  /** The key epoch that the session signs with. @default 0 */
  readonly epoch?: number;
  readonly now: Millis;
};

/** A change of one session's status. The session may run if `supersession` is undefined. */
export interface Ruling {
  readonly sid: SessionId;
  readonly standBack: StandBack | undefined;
}

/** The new state, and the decisions that the caller must deliver to the sessions. */
export interface ArbiterStep {
  readonly state: ArbiterState;
  readonly rulings: readonly Ruling[];
  /**
   * If set, a lease expires after this delay, and the caller must then send a `tick` for the
   * request.
   */
  readonly recheckMs: number | undefined;
}

export const NO_SESSIONS: ArbiterState = new Map();

/** Processes one input. Duplicate `opened` events and unknown sessions are ignored. */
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

/** Returns the time until the session's last lease expires, or 0 if it has none. */
const boundMs = ({ bonds }: LiveSession, now: Millis): number =>
  Math.max(0, ...bonds.map(({ until }) => until - now));

/** Picks by newest epoch, then not stuck, then lowest id. */
const lowest = (live: readonly LiveSession[]): SessionId | undefined =>
  [...live].sort(
    (a, b) => b.epoch - a.epoch || Number(a.stuck) - Number(b.stuck) || compareText(a.sid, b.sid),
  )[0]?.sid;

const isSame = (a: StandBack | undefined, b: StandBack | undefined): boolean =>
  a?.by === b?.by && a?.bound === b?.bound;
