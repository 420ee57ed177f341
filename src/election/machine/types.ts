/**
 * State, inputs, messages and effects of the election state machine, which elects a leader and
 * certifies entries of the roster, the cluster's membership log. An entry is certified once a
 * majority of the voters has signed it.
 *
 * The election is Raft's, with pre-vote (Ongaro 2014, §9.6) and without log replication. Each
 * roster entry starts a new epoch and is chosen by one instance of single-decree Paxos. The term is
 * the ballot, and the voters of the previous epoch are the acceptors. If the voters that elected a
 * leader have accepted entries for the next epoch, the leader must first propose the entry with the
 * highest ballot. The leader proposes only after a majority of the voters has acknowledged the
 * current epoch in its term (Schultz, Dardik and Tripakis 2021).
 *
 * Election and certification share one machine because they share the term and the durable state.
 * No safety property depends on time: clocks only decide when a node campaigns, and which messages it
 * ignores.
 * @module
 */

import type { Epoch, Millis, PeerId, Term } from '../../base/brands.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { Step } from '../../base/machine-runner.ts';
import type { Change, EntryBody } from '../../roster/entry.ts';
import type { Timing } from './settings.ts';

// -- durable state

/** The roster entry that this node accepted (signed) last. It may not have been certified. */
export interface Accepted {
  /** Term of the leader that proposed it; at least `body.term`. */
  readonly ballot: Term;
  readonly body: EntryBody;
}

/**
 * Durable state. It must be on disk before any vote, signature or heartbeat is sent (invariants E2
 * and E3 in src/INVARIANTS.md).
 */
export interface HardState {
  /** The highest term seen. Messages from leaders of lower terms are rejected. */
  readonly term: Term;
  /** The candidate that this node voted for in `term`. */
  readonly votedFor: PeerId | null;
  readonly accepted: Accepted | null;
  /**
   * The highest roster epoch of any candidate that this node voted for. It can be ahead of the
   * local roster.
   */
  readonly ahead?: Epoch;
  /** The value of `RosterFacts.branch` to which this state belongs. */
  readonly branch?: number;
}

// -- context of a step

/** The parts of the certified roster that the machine uses. */
export interface RosterFacts {
  readonly epoch: Epoch;
  /** Term of the newest entry's body; 0 at epoch 0. */
  readonly term: Term;
  readonly head: Uint8Array;
  readonly voters: readonly PeerId[];
  /** The number of rollbacks that this host's roster has completed. @default 0 */
  readonly branch?: number;
  readonly members: { has(peer: PeerId): boolean; keys(): Iterable<PeerId> };
  /**
   * Validates a change.
   * @throws CONFLICT, NOT_FOUND, INVITATION_USED or REFUSED_BY_POLICY.
   */
  check(
    change: Change,
    invitationId: Uint8Array | undefined,
    endorsements?: readonly Uint8Array[],
  ): void;
}

/** The content of a signed vote. */
export interface Vote {
  readonly term: Term;
  /** Epoch of the candidate's roster, which determines who may vote. */
  readonly epoch: Epoch;
  readonly candidate: PeerId;
}

/**
 * Signing and verification. The simulator substitutes a fast fake. Each `open` method verifies a
 * signature and throws BAD_MESSAGE if it is invalid.
 */
export interface ElectionCrypto {
  signVote(vote: Vote): Uint8Array;
  openVote(bytes: Uint8Array): Vote & { readonly voter: PeerId };
  /** Signs an entry under a ballot with this node's key. */
  signEntry(body: EntryBody, ballot: Term): Uint8Array;
  /** @returns the peer that signed this body under this ballot. */
  openSignature(body: EntryBody, ballot: Term, bytes: Uint8Array): PeerId;
  /** @throws BAD_MESSAGE if the body does not match the schema of an entry. */
  hash(body: EntryBody): Uint8Array;
  /** Encodes the certified entry. */
  assemble(body: EntryBody, ballot: Term, signatures: readonly Uint8Array[]): Uint8Array;
}

/** Reports which hosts announce the tag `rest/1`, and so understand the messages of rest.ts. */
export interface RestSupport {
  supports(peer: PeerId): boolean;
  /** Whether every connected member does. */
  allConnected(): boolean;
}

export interface ElectionContext {
  readonly self: PeerId;
  /** Monotonic clock of this node. */
  readonly now: Millis;
  /** Unix time in ms. Used only for the term ceiling (term-ceiling.ts). */
  readonly wallMs: number;
  /** Returns a random number in [0, 1). Used only for jitter. */
  readonly random: () => number;
  readonly timing: Timing;
  readonly roster: RosterFacts;
  readonly crypto: ElectionCrypto;
  /**
   * The voters in the order in which they should campaign (score.ts). Safety does not depend on it.
   */
  readonly ranking: readonly PeerId[];
  /** Measured round-trip time to a majority of the voters, or 0 if unknown. */
  readonly roundTripMs: number;
  /**
   * Extra time in ms that an overloaded node allows for heartbeats and their replies
   * (base/overload.ts). It delays only this node's own suspicion, never its vote.
   */
  readonly graceMs: number;
  /** Undefined if this node never rests. */
  readonly rest?: RestSupport | undefined;
}

// -- messages; the transport authenticates the sender

/** How up to date a roster is, like Raft's (lastLogTerm, lastLogIndex). Compared in that order. */
export interface RosterPosition {
  readonly rosterTerm: Term;
  readonly epoch: Epoch;
}

export type Refusal =
  /** The candidate's roster is older than the voter's. */
  | 'behind'
  /** The voter has a leader, or has just started and is waiting to hear from one. */
  | 'led'
  /** The voter is in a higher term, or voted for another candidate in this one. */
  | 'term'
  /** The receiver's roster does not list both the candidate and the receiver as voters. */
  | 'ineligible';

export type Message =
  | ({ readonly type: 'pre-vote'; readonly term: Term } & RosterPosition)
  | ({
      readonly type: 'pre-vote-reply';
      /** The requested term if granted, otherwise the voter's own. */
      readonly term: Term;
      readonly refusal: Refusal | null;
    } & RosterPosition)
  | ({
      readonly type: 'vote';
      readonly term: Term;
      /**
       * Set during a leadership transfer. Voters then grant the vote even though they have a
       * leader.
       */
      readonly transfer: boolean;
    } & RosterPosition)
  | ({
      readonly type: 'vote-reply';
      readonly term: Term;
      readonly refusal: Refusal | null;
      /** Signed {@link Vote}; null if refused. */
      readonly vote: Uint8Array | null;
      /** The entry that the voter accepted last. null if there is none or the vote is refused. */
      readonly accepted: Accepted | null;
    } & RosterPosition)
  /** A heartbeat. */
  | ({
      readonly type: 'beat';
      readonly term: Term;
      readonly round: number;
      /** Set while the leader rests (rest.ts): the time until the next heartbeat, in ms. */
      readonly next?: number;
    } & RosterPosition)
  | ({ readonly type: 'beat-reply'; readonly term: Term; readonly round: number } & RosterPosition)
  | { readonly type: 'propose'; readonly term: Term; readonly body: EntryBody }
  | {
      readonly type: 'propose-reply';
      readonly term: Term;
      readonly hash: Uint8Array;
      /** null if the voter does not sign, for example because it has another epoch. */
      readonly signature: Uint8Array | null;
      /** The voter's roster position. `standing` is the wire name. */
      readonly standing: RosterPosition;
    }
  /** A certified entry, sent to all members. */
  | { readonly type: 'entry'; readonly term: Term; readonly entry: Uint8Array }
  /** Raft's TimeoutNow: the leader asks this voter to start an election immediately. */
  | { readonly type: 'stand'; readonly term: Term }
  /** A member needs the leader (rest.ts). The receiver never adopts the term. */
  | { readonly type: 'wake'; readonly term: Term };

// -- inputs

/** The reason for a leader change. */
export type Trigger =
  'start' | 'timeout' | 'closed' | 'discovery' | 'split-brain' | 'quorum' | 'manual' | 'transfer';

export type ElectionInput =
  | { readonly type: 'tick' }
  /** A request on this node needs the leader. */
  | { readonly type: 'wake' }
  | { readonly type: 'message'; readonly from: PeerId; readonly message: Message }
  /** A leader's message from outside the election, such as a job assignment, carried this term. */
  | { readonly type: 'act'; readonly from: PeerId; readonly term: Term }
  /** The connection to a member opened or closed. */
  | { readonly type: 'link'; readonly peer: PeerId; readonly live: boolean }
  /** `context.roster` has changed since the last step. */
  | { readonly type: 'roster' }
  /** A certified entry was not valid or could not be stored. */
  | { readonly type: 'append-failed'; readonly error: BzzzError }
  | {
      readonly type: 'propose';
      /** Chosen by the caller. The machine answers with exactly one `done` or `refused`. */
      readonly id: string;
      readonly change: Change;
      readonly invitationId?: Uint8Array;
      readonly endorsements?: readonly Uint8Array[];
      /** Wall clock in ms, for display. */
      readonly time: number;
    }
  /**
   * The caller of `propose` has stopped waiting. An entry already proposed may still be certified.
   */
  | { readonly type: 'abandon'; readonly id: string }
  | {
      readonly type: 'transfer';
      readonly id: string;
      /** @default the highest-ranked voter that is ready */
      readonly to?: PeerId;
      /** Skips the `minTermMs` check. Used for operator requests and at shutdown. */
      readonly force: boolean;
    }
  /** Steps down without a successor. This node then campaigns only after all other voters. */
  | { readonly type: 'step-down'; readonly id: string }
  /**
   * Signed votes from a leader's certificate, which is the set of votes that elected that leader.
   * They may show that a voter voted twice.
   */
  | { readonly type: 'votes'; readonly votes: readonly Uint8Array[] }
  /** A verified leader certificate shows that a majority elected a leader in this term. */
  | { readonly type: 'proven'; readonly term: Term }
  /** Campaign now, for example at an operator's request. */
  | { readonly type: 'campaign'; readonly trigger: Trigger };

// -- effects, run in order; `persist` and `append` must finish before the next one starts

export interface Leadership {
  readonly leader: PeerId;
  readonly term: Term;
}

export type ElectionEffect =
  | { readonly type: 'persist'; readonly hard: HardState }
  | { readonly type: 'send'; readonly to: PeerId; readonly message: Message }
  /**
   * Verify and append an entry, then feed `roster` or `append-failed`. Appending an entry that is
   * already present is not a failure.
   */
  | { readonly type: 'append'; readonly entry: Uint8Array }
  /** Sync the roster with this peer, then feed `roster` if there are new entries. */
  | { readonly type: 'exchange'; readonly with: PeerId }
  /** Send the certified entries from `epoch` on, as `entry` messages of `term`. */
  | { readonly type: 'offer'; readonly to: PeerId; readonly epoch: number; readonly term: Term }
  /** This node's campaign failed because replies were late or the vote was split. */
  | { readonly type: 'no-winner' }
  /** `by` sent a much higher term. Request that term's leader certificate, then feed `proven`. */
  | { readonly type: 'prove'; readonly by: PeerId; readonly term: Term }
  | { readonly type: 'done'; readonly id: string; readonly epoch: Epoch }
  | { readonly type: 'refused'; readonly id: string; readonly error: BzzzError }
  /** The known leader changed, to null if there is none. Used for status, events and history. */
  | { readonly type: 'leader'; readonly leadership: Leadership | null; readonly trigger: Trigger }
  /** This node won the election with these signed votes. */
  | {
      readonly type: 'elected';
      readonly term: Term;
      readonly epoch: Epoch;
      readonly votes: readonly Uint8Array[];
      readonly trigger: Trigger;
    }
  /** This node is not the leader any more. */
  | { readonly type: 'deposed'; readonly term: Term; readonly trigger: Trigger }
  /** A voter voted for two candidates in one term. */
  | {
      readonly type: 'evidence';
      readonly voter: PeerId;
      readonly votes: readonly [Uint8Array, Uint8Array];
    }
  /** A message was ignored because of its term or because it broke a rule. */
  | {
      readonly type: 'ignored';
      readonly from: PeerId;
      readonly what: Message['type'];
      readonly reason: string;
    };

// -- state

/** State that all roles share. */
interface Common {
  readonly hard: HardState;
  /** Why the last leader was lost. null while there is a leader, and right after startup. */
  readonly lost: Trigger | null;
  readonly leader: Leadership | null;
  /** When the leader was last heard from, or when this node started. */
  readonly leaderHeardAt: Millis;
  /** Silence before this time does not count, because the leader announced it (rest.ts). */
  readonly restUntil: Millis;
  /** When this node last learned that the leader is needed. */
  readonly wokenAt: Millis;
  /** The election deadline: a voter campaigns at this time unless it hears from a leader first. */
  readonly campaignAt: Millis;
  /** Consecutive failed elections since a leader was last heard. Timeouts grow with this count. */
  readonly failures: number;
  /** Signed votes of the current term that this node has seen, to detect double votes. */
  readonly seenVotes: ReadonlyMap<PeerId, Uint8Array>;
}

/** A requested roster change that has not been proposed yet. */
export interface PendingChange {
  readonly id: string;
  readonly change: Change;
  readonly invitationId: Uint8Array | undefined;
  readonly endorsements?: readonly Uint8Array[] | undefined;
  readonly time: number;
}

/** The entry for which the leader is collecting signatures. */
export interface PendingProposal {
  /**
   * The request id. undefined for an earlier leader's entry, or if the caller has stopped waiting.
   */
  readonly id: string | undefined;
  readonly body: EntryBody;
  readonly hash: Uint8Array;
  readonly signatures: ReadonlyMap<PeerId, Uint8Array>;
  /** A majority has signed, and the `append` effect was issued. */
  readonly certified: boolean;
}

/** The last heartbeat that a member acknowledged to this leader. */
export interface Ack {
  readonly round: number;
  /** When that heartbeat was sent. */
  readonly sentAt: Millis;
  /** Epoch of the member's roster. */
  readonly epoch: Epoch;
  /** The last round in which missing entries were sent to the member, or 0. */
  readonly entriesSentRound: number;
}

/** A pause between heartbeats that a resting leader has announced. */
export interface IdlePeriod {
  /** When the first heartbeat that announced it was sent. */
  readonly since: Millis;
  readonly until: Millis;
}

export interface Follower extends Common {
  /** Non-voters always have this role. */
  readonly role: 'follower';
}

interface PreCandidate extends Common {
  readonly role: 'pre-candidate';
  readonly granted: ReadonlySet<PeerId>;
  readonly trigger: Trigger;
  /** Number of consecutive failed or refused campaigns. */
  readonly attempts: number;
  /**
   * Set once a voter has refused. If the pre-vote then fails, the cause is not a slow network, so
   * it does not count in `failures`.
   */
  readonly refused: boolean;
}

export interface Candidate extends Common {
  readonly role: 'candidate';
  readonly trigger: Trigger;
  readonly attempts: number;
  /** Epoch of the votes. The candidacy ends if the roster changes. */
  readonly epoch: Epoch;
  readonly votes: ReadonlyMap<PeerId, Uint8Array>;
  /**
   * Voters whose reply showed that they have this epoch. Their votes double as acknowledgements of
   * the first heartbeat, which saves one round trip per failover.
   */
  readonly upToDate: ReadonlySet<PeerId>;
  /** The highest-ballot entry for the next epoch among those that the voters have accepted. */
  readonly inherited: Accepted | null;
  readonly transfer: boolean;
}

export interface Leader extends Common {
  readonly role: 'leader';
  readonly electedAt: Millis;
  readonly round: number;
  /** Send times of recent heartbeat rounds. */
  readonly sent: ReadonlyMap<number, Millis>;
  readonly nextHeartbeatAt: Millis;
  /** null unless the leader rests. */
  readonly idle: IdlePeriod | null;
  readonly acks: ReadonlyMap<PeerId, Ack>;
  readonly proposal: PendingProposal | null;
  /** An entry that voters accepted from an earlier leader. It must be proposed before any other. */
  readonly inherited: Accepted | null;
  readonly pendingChanges: readonly PendingChange[];
  readonly transfer: { readonly id: string; readonly to: PeerId; readonly until: Millis } | null;
}

export type ElectionState = Follower | PreCandidate | Candidate | Leader;

export type ElectionStep = Step<ElectionState, ElectionEffect>;
