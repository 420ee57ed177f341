/**
 * Derives the state of a session (one run of a threshold protocol) by folding over the signed event
 * chains of its participants (event sourcing). The result does not depend on the order in which
 * events arrive. The session store calls this after every change.
 *
 * | event                      | author's state before    | author's state after             |
 * | -------------------------- | ------------------------ | -------------------------------- |
 * | proposed                   | invited                  | invited                          |
 * | joined                     | invited                  | joined                           |
 * | refused                    | invited, joined, running | refused                          |
 * | started                    | invited, joined          | running                          |
 * | note                       | any                      | unchanged                        |
 * | completed                  | any except completed     | completed                        |
 * | failed, expired, cancelled | invited, joined, running | named after the event            |
 * | expired                    | refused                  | refused, but the session is over |
 *
 * Any other transition is invalid, and the rest of that chain is ignored.
 *
 * After a session has ended, only evidence can change its state, and only to `completed` (invariant
 * S1 in src/INVARIANTS.md). Evidence is the session's verified result: a signature, or the record
 * of new shares that all participants signed.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import type { SessionState } from '../types.ts';
import type { Chain, EventKind, OpenedEvent, SessionEvent } from './events.ts';
import { chainPrefix, isForked } from './events.ts';

/** The states of one participant, derived from its own events. */
export const PARTY_STATES = [
  'invited',
  'joined',
  'running',
  'completed',
  'refused',
  'failed',
  'expired',
  'cancelled',
] as const;
export type PartyState = (typeof PARTY_STATES)[number];

type Transitions = Partial<Readonly<Record<EventKind, PartyState>>>;

const ENDINGS: Transitions = {
  refused: 'refused',
  completed: 'completed',
  failed: 'failed',
  expired: 'expired',
  cancelled: 'cancelled',
};

/** Maps each state to its valid events and their next states. */
export const PARTY_TRANSITIONS: Readonly<Record<PartyState, Transitions>> = {
  invited: {
    ...ENDINGS,
    proposed: 'invited',
    joined: 'joined',
    started: 'running',
    note: 'invited',
  },
  joined: { ...ENDINGS, started: 'running', note: 'joined' },
  running: { ...ENDINGS, note: 'running' },
  completed: { note: 'completed' },
  // `expired` after `refused` means that the author considers the session over.
  refused: { completed: 'completed', note: 'refused', expired: 'refused' },
  failed: { completed: 'completed', note: 'failed' },
  expired: { completed: 'completed', note: 'expired' },
  cancelled: { completed: 'completed', note: 'cancelled' },
};

/** Unsuccessful endings. Unlike completion, they need no evidence. */
const FAILURES = ['failed', 'expired', 'cancelled'] as const;
type FailureKind = (typeof FAILURES)[number];

const isFailure = (kind: EventKind): kind is FailureKind =>
  FAILURES.some((failure) => failure === kind);

const isEnd = (kind: EventKind): boolean => isFailure(kind) || kind === 'completed';

/** True if the session has ended, so that only evidence can change its state (invariant S1). */
export const isTerminal = (state: SessionState): boolean =>
  state === 'completed' || state === 'failed' || state === 'expired' || state === 'cancelled';

/** The topic of the note by which a node records that it found the proposer's result in the DHT. */
export const RESULT_NOTE = 'published';

export const isResultNote = ({ kind, data }: SessionEvent): boolean =>
  kind === 'note' && data.what === RESULT_NOTE;

/** The inputs to {@link foldSession} other than the event chains. */
export interface SessionFacts {
  readonly self: PeerId;
  readonly proposer: PeerId;
  readonly parties: readonly PeerId[];
  /**
   * True for a signing session. It may leave out some of the key's parties, or not send them the
   * message to sign.
   */
  readonly perRequest: boolean;
  /** Number of parties that must join: all of them for a key, the threshold for a signature. */
  readonly needed: number;
  /** True if this node participates. Other nodes' events then cannot end the session here. */
  readonly participating: boolean;
  /** True if this node has verified the session's result. */
  readonly evidence: boolean;
}

/** The state of a session as shown to operators. */
export interface SessionView {
  readonly state: SessionState;
  /** True if the session counts as completed only because other nodes reported its completion. */
  readonly reported: boolean;
  readonly parties: ReadonlyMap<PeerId, PartyState>;
  /** The highest attempt number that any participant reported, or 0 if there are no events. */
  readonly attempt: number;
  readonly keyId: KeyId | undefined;
  readonly error: { readonly code: string; readonly message: string } | undefined;
  readonly culprits: readonly PeerId[];
  /** Time of the event that ended the session, on its author's wall clock. */
  readonly endedAtMs: number | undefined;
  /** All authors' events, sorted by time, author and sequence number. */
  readonly events: readonly OpenedEvent[];
}

interface AuthorView {
  readonly state: PartyState;
  readonly events: readonly OpenedEvent[];
  readonly end: OpenedEvent | undefined;
  /** The author's first unsuccessful ending, even if it reported `completed` later. */
  readonly failure: OpenedEvent | undefined;
}

/** Derives one author's state from the valid prefix of its chain. */
export function foldAuthor(chain: Chain): AuthorView {
  let state: PartyState = 'invited';
  let end: OpenedEvent | undefined;
  let failure: OpenedEvent | undefined;
  const events: OpenedEvent[] = [];
  for (const opened of chainPrefix(chain)) {
    const next: PartyState | undefined = PARTY_TRANSITIONS[state][opened.event.kind];
    if (next === undefined) break;
    if (isEnd(opened.event.kind) && opened.event.kind !== end?.event.kind) end = opened;
    if (isFailure(opened.event.kind)) failure = opened;
    state = next;
    events.push(opened);
  }
  return { state, events, end, failure };
}

/**
 * Derives the state of a session from this node's point of view.
 *
 * If this node participates, only its own events can end the session. Otherwise the proposer (the
 * host that started the session) can end it too, but this node's own `expired` event takes
 * precedence. An ending reported by any other party affects only that party's state.
 *
 * An ending is final until this node has evidence of completion (invariant S1). Another party may
 * report `completed` after `expired`, because it has found evidence. That report does not change
 * the ending on a node that lacks the evidence.
 *
 * A node that does not participate in a signing session may never get evidence, because verifying
 * the signature requires the message. Such a node treats the session as completed once the proposer
 * or enough parties report completion, and sets `reported`.
 */
export function foldSession(facts: SessionFacts, chains: ReadonlyMap<PeerId, Chain>): SessionView {
  const authors = new Map([...chains].map(([peer, chain]) => [peer, foldAuthor(chain)]));
  // With evidence, this node counts as completed even before it has emitted its `completed` event.
  const hasEvidence = (peer: PeerId): boolean => facts.evidence && peer === facts.self;
  const stateOf = (peer: PeerId): PartyState =>
    hasEvidence(peer) ? 'completed' : (authors.get(peer)?.state ?? 'invited');
  const deciders = facts.participating ? [facts.self] : [facts.self, facts.proposer];
  const end = deciders
    .map((peer) => authors.get(peer)?.failure?.event ?? forkedEnd(chains.get(peer)))
    .find((event) => event !== undefined);
  const all = [...authors.values()].flatMap(({ events }) => events);
  const completed = [facts.self, facts.proposer, ...facts.parties].flatMap((peer) =>
    stateOf(peer) === 'completed' ? (authors.get(peer)?.end ?? []) : [],
  )[0]?.event;
  const report =
    facts.evidence || end !== undefined ? undefined : reportedCompletion(facts, chains);
  const isCompleted = facts.evidence || report !== undefined;
  const last = facts.evidence ? completed : (report ?? end);
  return {
    state: isCompleted ? 'completed' : stateOfSession(facts, stateOf, end?.kind),
    reported: report !== undefined,
    parties: new Map(facts.parties.map((peer) => [peer, stateOf(peer)])),
    attempt: Math.max(all.length === 0 ? 0 : 1, ...all.map(({ event }) => event.data.attempt ?? 0)),
    keyId: (completed ?? report)?.data.keyId,
    error: facts.evidence || end === undefined ? undefined : errorOf(end.data),
    culprits: last?.data.culprits ?? [],
    endedAtMs: last?.timeMs,
    events: all.sort(byTime),
  };
}

/**
 * Returns the earliest unsuccessful ending in a forked chain (one with two events of the same
 * number). The ending counts despite the fork, because endings are final (invariant S1).
 */
function forkedEnd(chain: Chain | undefined): SessionEvent | undefined {
  if (chain === undefined || !isForked(chain)) return undefined;
  const ends = [...chain.values()].flat().filter(({ event }) => isFailure(event.kind));
  return ends.sort(byTime)[0]?.event;
}

/**
 * For a node that cannot verify completion itself, returns a `completed` event from the proposer,
 * or from a party if enough parties sent one, or else this node's note of the proposer's result.
 * Forked chains count too, because a power cut can fork an honest node's chain.
 */
function reportedCompletion(
  { self, proposer, parties, needed, participating, perRequest }: SessionFacts,
  chains: ReadonlyMap<PeerId, Chain>,
): SessionEvent | undefined {
  if (participating || (parties.includes(self) && !perRequest)) return undefined;
  const eventsOf = (peer: PeerId): readonly SessionEvent[] =>
    [...(chains.get(peer)?.values() ?? [])].flat().map(({ event }) => event);
  const note = eventsOf(self).find(isResultNote);
  // A proposer can learn of its own session from its peers after its disk was restored or copied.
  if (self === proposer) return note;
  const completedBy = (peer: PeerId): readonly SessionEvent[] =>
    eventsOf(peer).filter(({ kind }) => kind === 'completed');
  const [byProposer] = completedBy(proposer);
  const byParties = parties.flatMap((peer) => completedBy(peer).slice(0, 1));
  const byQuorum = byParties.length >= needed ? byParties[0] : undefined;
  return byProposer ?? byQuorum ?? note;
}

function stateOfSession(
  { parties, needed }: SessionFacts,
  stateOf: (peer: PeerId) => PartyState,
  end: EventKind | undefined,
): SessionState {
  if (end !== undefined && isFailure(end)) return end;
  const states = parties.map(stateOf);
  if (states.some((state) => state === 'running' || state === 'completed')) return 'running';
  const joined = states.filter((state) => state === 'joined').length;
  if (joined >= needed) return 'ready';
  return joined > 0 ? 'joining' : 'proposed';
}

const errorOf = ({
  code,
  message,
}: {
  code?: string | undefined;
  message?: string | undefined;
}) => ({
  code: code ?? 'SESSION_FAILED',
  message: message ?? '',
});

const byTime = ({ event: a }: OpenedEvent, { event: b }: OpenedEvent): number =>
  a.timeMs - b.timeMs || (a.author < b.author ? -1 : a.author > b.author ? 1 : 0) || a.seq - b.seq;
