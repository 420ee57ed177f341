/**
 * The mutable context of one step of the election machine, and helpers that all roles use. Handlers
 * replace `state` and append to `effects`. The context lives for a single step, so the step is a
 * pure function to its caller.
 * @module
 */
import type { Millis, PeerId, Term } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { majority } from '../../roster/entry.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionState,
  Follower,
  HardState,
  Leader,
  Leadership,
  Message,
  RosterPosition,
  Trigger,
} from './types.ts';

export interface Turn {
  readonly context: ElectionContext;
  readonly effects: ElectionEffect[];
  state: ElectionState;
}

/** The `campaignAt` of a node that will not campaign. */
export const NEVER = Number.POSITIVE_INFINITY as Millis;

export const send = (turn: Turn, to: PeerId, message: Message): void =>
  void turn.effects.push({ type: 'send', to, message });

/** Sends to all other voters. */
export function sendVoters(turn: Turn, message: Message): void {
  for (const voter of turn.context.roster.voters) {
    if (voter !== turn.context.self) send(turn, voter, message);
  }
}

/** Persists the hard state. The caller runs later effects only after the write is durable. */
export function persist(turn: Turn, known: HardState): void {
  const { ahead = 0, ...settled } = known;
  const hard = ahead > turn.context.roster.epoch ? known : settled;
  turn.state = { ...turn.state, hard };
  turn.effects.push({ type: 'persist', hard });
}

export const ignore = (turn: Turn, from: PeerId, what: Message['type'], reason: string): void =>
  void turn.effects.push({ type: 'ignored', from, what, reason });

export const refuse = (turn: Turn, id: string, error: BzzzError): void =>
  void turn.effects.push({ type: 'refused', id, error });

export const ownPosition = ({ context: { roster } }: Turn): RosterPosition => ({
  rosterTerm: roster.term,
  epoch: roster.epoch,
});

export const isVoter = ({ context }: Turn, peer: PeerId = context.self): boolean =>
  context.roster.voters.includes(peer);

export const isOnlyVoter = ({ context: { roster, self } }: Turn): boolean =>
  roster.voters.length === 1 && roster.voters[0] === self;

/** Whether `count` voters are a majority. */
export const isMajority = ({ context }: Turn, count: number): boolean =>
  count >= majority(context.roster.voters.length);

/** Returns this node's zero-based rank among the voters, not counting the known leader. */
export function rankOf({ context, state }: Turn): number {
  const gone = state.leader?.leader;
  const left = context.ranking.filter(
    (peer) => peer !== gone && context.roster.voters.includes(peer),
  );
  const place = left.indexOf(context.self);
  return place < 0 ? left.length : place;
}

export const timeIn = ({ context }: Turn, ms: number): Millis => (context.now + ms) as Millis;

/** Non-voters get fewer heartbeats, so they wait this many election timeouts for the leader. */
export const NON_VOTER_TIMEOUTS = 3;

/** Returns the election deadline, at which a voter campaigns and a non-voter forgets its leader. */
export function nextCandidacy(turn: Turn): Millis {
  const { timeoutMs } = turn.context.timing;
  if (isOnlyVoter(turn)) return turn.context.now;
  if (isVoter(turn)) return timeIn(turn, timeoutMs + rankDelay(turn));
  return turn.state.leader === null ? NEVER : timeIn(turn, NON_VOTER_TIMEOUTS * timeoutMs);
}

/** Returns the delay in ms that staggers campaigns by rank, with jitter. */
export function rankDelay(turn: Turn): number {
  const { staggerMs } = turn.context.timing;
  return staggerMs * (rankOf(turn) + turn.context.chance() / 2);
}

/** The reply timeout doubles with each consecutive failed election, at most this many times. */
const MAX_DOUBLINGS = 3;

/**
 * Returns how long to wait for replies to a vote request, in ms. It is at least twice the measured
 * round-trip time and doubles after each failure, so that elections succeed on slow networks.
 */
export function answerTime({ context, state }: Turn): number {
  const { timing, roundTripMs } = context;
  const grown = (timing.timeoutMs / 4) * 2 ** Math.min(state.failures, MAX_DOUBLINGS);
  return Math.max(grown, 2 * roundTripMs);
}

/**
 * After this many consecutive failed elections, a node stops yielding to other candidates and
 * accepts higher terms without proof.
 */
export const DOUBT_AFTER_FAILURES = 2;

export function countFailure(turn: Turn): void {
  turn.state = { ...turn.state, failures: turn.state.failures + 1 };
}

/** Sets the known leader, and emits a `leader` effect if it changed. */
export function setLeader(turn: Turn, leadership: Leadership | null, trigger: Trigger): void {
  const known = turn.state.leader;
  if (known?.leader === leadership?.leader && known?.term === leadership?.term) return;
  turn.state = { ...turn.state, leader: leadership };
  turn.effects.push({ type: 'leader', leadership, trigger });
}

/** Returns the current state converted to a follower's. Emits no effects. */
export function asFollower(turn: Turn, candidacyAt: Millis): Follower {
  const { hard, lost, leader, leaderHeardAt, failures, seenVotes } = turn.state;
  return { role: 'follower', hard, lost, leader, leaderHeardAt, candidacyAt, failures, seenVotes };
}

/** Forgets the leader, which allows this node to vote for another candidate. */
export function loseLeader(turn: Turn, trigger: Trigger): void {
  turn.state = { ...turn.state, lost: trigger };
  setLeader(turn, null, trigger);
}

/** Ends this node's leadership. Refuses all pending requests, so that callers retry elsewhere. */
export function depose(turn: Turn, leader: Leader, trigger: Trigger): void {
  const { gathering, pendingChanges, transfer, hard } = leader;
  if (gathering?.id !== undefined) {
    const message = 'leadership was lost before the change was certified';
    refuse(turn, gathering.id, new BzzzError('LEADERSHIP_LOST', message));
  }
  for (const { id } of pendingChanges) {
    refuse(turn, id, new BzzzError('NOT_LEADER', 'this host does not lead any more'));
  }
  if (transfer !== null) {
    const message = `leadership was lost before ${transfer.to} took it`;
    refuse(turn, transfer.id, new BzzzError('LEADERSHIP_LOST', message));
  }
  turn.state = asFollower(turn, NEVER);
  turn.effects.push({ type: 'deposed', term: hard.term, trigger });
  loseLeader(turn, trigger);
  turn.state = { ...turn.state, candidacyAt: nextCandidacy(turn) };
}

/** Adopts and persists a higher term, and becomes a follower. */
export function adoptTerm(
  turn: Turn,
  term: Term,
  trigger: Trigger,
  votedFor: PeerId | null = null,
): void {
  const { state } = turn;
  if (state.role === 'leader') depose(turn, state, trigger);
  else if (state.role !== 'follower') turn.state = asFollower(turn, nextCandidacy(turn));
  turn.state = { ...turn.state, seenVotes: new Map() };
  persist(turn, { ...turn.state.hard, term, votedFor });
}

/** Follows `from` after a valid message from it as leader of the current term. */
export function followLeader(turn: Turn, from: PeerId): void {
  const { hard, lost } = turn.state;
  const { now } = turn.context;
  turn.state = { ...asFollower(turn, NEVER), leaderHeardAt: now, lost: null, failures: 0 };
  setLeader(turn, { leader: from, term: hard.term }, lost ?? 'start');
  turn.state = { ...turn.state, candidacyAt: nextCandidacy(turn) };
}
