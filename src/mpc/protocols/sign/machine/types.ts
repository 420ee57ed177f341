/**
 * State, inputs and effects of the signing state machine. The machine is pure, and its caller
 * (the shell) performs the effects. Every holder of a key share runs one machine per session. So
 * does the proposer, the host that started the session. A proposer without a key share can
 * coordinate but not sign. A result is a signed record of the finished signature.
 *
 * | phase | input | next phase |
 * | --- | --- | --- |
 * | ready | start | running |
 * | ready | start, with a known result | completed |
 * | running | a valid result | completed |
 * | running | fewer than `threshold` holders remain | failed |
 * | running | withdraw | failed |
 * | running | cancel by the proposer | cancelled |
 * | running | the `deadline` timer | expired |
 * | failed, expired, cancelled | a valid result | completed |
 * | completed | a valid result with a smaller CID | completed, with the new result |
 * | completed | a coordinator's request | completed; replies with result |
 * | any final phase | anything else | unchanged |
 *
 * An attempt is one coordinator's run of the two FROST rounds or the three ECDSA rounds. Only
 * attempts differ between the two, and an ECDSA fragment counts as a signature share. While
 * `running`, a party can coordinate an attempt, sign in other attempts, or yield to another session
 * for the same request.
 * A party that sends a signature share grants that coordinator a short lease, during which it signs
 * for no other coordinator.
 * @module
 */

import type { PeerId, SessionId } from '../../../../base/brands.ts';
import type { Step } from '../../../../base/machine-runner.ts';
import type {
  EcdsaSuite,
  FrostSuite,
  KeyShare,
  NonceCommitment,
} from '../../../../threshold/types.ts';
import type { VerifiedEvidence } from '../../../policy/guard.ts';
import type { SigningRequest } from '../../../policy/request.ts';
import type {
  CommonEffect,
  Failure,
  KeyInfo,
  MachineDeps,
  SessionInput,
  SignatureResult,
  SignedProposal,
  SignProposal,
} from '../../../types.ts';
import type { NoncePort } from '../nonces/types.ts';
import type { Released, Supersession } from './arbiter.ts';
import type { EcdsaRounds, OtPort } from './ecdsa-rounds.ts';
import type { Fault, Refusal } from './messages.ts';
import type { VerifiedResult } from './result.ts';
import type { SessionNonces, Slot } from './session-nonces.ts';
import type { FailureHistory } from './signer-choice.ts';
import type { SigningTiming } from './timing.ts';

/** The inputs of a session: the signed proposal and the request that it refers to. */
export interface SigningStart extends SigningRequest {
  /** Set if the key is guarded. Only the shell reads it. */
  readonly evidence?: VerifiedEvidence | undefined;
  readonly signed: SignedProposal<SignProposal>;
  /**
   * The key share. Absent on a proposer that has no share.
   * The shell owns the share and must wipe it.
   */
  readonly share?: KeyShare;
  /**
   * This node's boot counter, which is stored on disk and increases with each start of the daemon.
   */
  readonly boot: number;
  /**
   * Offset for attempt counters, 0 by default. A session that is evicted from memory and reopened
   * without a restart must not reuse a counter, because two packages with the same counter prove
   * equivocation.
   */
  readonly countFrom?: number;
  /** A result for this request that the node already has. */
  readonly result?: Uint8Array;
}

/** The machine's synchronous dependencies. `suite` is the key's ciphersuite. */
export interface SigningDeps extends MachineDeps {
  readonly suite: FrostSuite | EcdsaSuite;
  readonly timing: SigningTiming;
  /**
   * Access to preprocessed nonces, whose commitments were exchanged in advance. Absent without a
   * key share.
   */
  readonly nonces?: NoncePort;
  /** Access to the OT setups. Present exactly for ECDSA keys. */
  readonly ot?: OtPort;
  /** Returns the holders in every known epoch (generation of shares) of the key. */
  readonly epochs?: () => readonly Pick<KeyInfo, 'threshold' | 'parties'>[];
  /** The monotonic clock in ms. It serves only to detect that this host was paused. */
  readonly now: () => number;
}

/** A signer of an attempt. */
export interface Member {
  readonly author: PeerId;
  readonly index: number;
}

/** A holder's nonce commitment whose points have been validated. */
export interface Commitment extends Member, NonceCommitment {
  readonly holderBoot: number;
  /** Sequence number of a preprocessed pair. Absent if the pair was generated for this attempt. */
  readonly seq?: number;
}

/** A commitment generated for one attempt, with the envelope that its holder signed. */
export interface SignedCommitment extends Commitment {
  readonly envelope: Uint8Array;
}

/**
 * A signature share. It is verified individually only if aggregation fails.
 * @property envelope the signed message that carried it. Absent for this party's own share.
 */
export interface SignedShare {
  readonly share: Uint8Array;
  readonly envelope?: Uint8Array;
}

/** A signing package that this party coordinates or signs for, with the shares received so far. */
interface AttemptBase {
  /** Tagged hash of session id, coordinator and package, in hex. */
  readonly id: string;
  readonly slot: Slot;
  /** The package as signed by the coordinator. */
  readonly envelope: Uint8Array;
  /** Keyed by party index. */
  readonly shares: ReadonlyMap<number, SignedShare>;
  /** True if a share was invalid or a signer aborted, so the attempt can never succeed. */
  readonly failed: boolean;
}

export interface FrostAttempt extends AttemptBase {
  readonly use: 'frost';
  /** The signers' commitments in index order. */
  readonly members: readonly Commitment[];
}

/** Its package is only the list of signers. */
export interface EcdsaAttempt extends AttemptBase {
  readonly use: 'ecdsa';
  /** The signers in index order. */
  readonly members: readonly Member[];
}

export type Attempt = FrostAttempt | EcdsaAttempt;

/** A share that arrived before its package. */
interface EarlyShare extends SignedShare {
  readonly attempt: string;
}

/** This party's current attempt as coordinator. */
export interface Coordination {
  readonly slot: Slot;
  /** The signed commitment request, kept for retries. Absent with preprocessed commitments. */
  readonly request: Uint8Array | undefined;
  /** The first valid commitment of each holder, in order of arrival. */
  readonly commitments: ReadonlyMap<PeerId, SignedCommitment>;
  /** ECDSA: for each other holder that has responded, the peers with which it has an OT setup. */
  readonly ready: ReadonlyMap<PeerId, readonly PeerId[]>;
  /** True once the wait for responses to the request has timed out. */
  readonly hasTimedOut: boolean;
  /** ECDSA: the signers, set once their list has been sent. */
  readonly signers?: readonly PeerId[];
  /** The signer that declined the attempt, if the attempt was abandoned for that reason. */
  readonly declinedBy?: PeerId;
  /** The current timeout. */
  readonly waitMs: number;
  /** The attempt id, set once the package has been sent. */
  readonly attempt: string | undefined;
  /** If the attempt has not timed out by this time, its timer is overdue: this host was paused. */
  readonly overdueAt?: number;
}

/** The parts of the state that are fixed for the whole session. */
export interface Session {
  readonly sid: SessionId;
  readonly start: SigningStart;
  readonly proposer: PeerId;
  /** Each holder's party index, in index order. */
  readonly holders: ReadonlyMap<PeerId, number>;
  /** The holders and the proposer, which are all the peers that run this session. */
  readonly members: readonly PeerId[];
  /** The holders other than the proposer, in the order in which they take over as coordinator. */
  readonly ranked: readonly PeerId[];
  /** This party's position in the takeover order. The proposer has rank 0. */
  readonly rank: number;
}

/** A subset of the session states. */
type SigningPhase = 'ready' | 'running' | 'completed' | 'failed' | 'expired' | 'cancelled';

/** The machine's state. Immutable except for `sessionNonces` and `ecdsaRounds`. */
export interface SigningState {
  readonly session: Session;
  readonly phase: SigningPhase;
  /**
   * Multiplier for the timer after which this party takes over as coordinator. It starts as `rank`,
   * and becomes this party's position among the signers of the latest package.
   */
  readonly takeoverRank: number;
  /**
   * Deliberately shared by all states of the session, so that an old state cannot reuse a nonce.
   */
  readonly sessionNonces: SessionNonces;
  /** The secrets of ECDSA attempts. Shared by all states for the same reason. */
  readonly ecdsaRounds: EcdsaRounds;
  /** ECDSA: this party's failed attempts as coordinator. */
  readonly history: FailureHistory;
  /** ECDSA: the attempts whose coordinators are waiting to hear of this party's OT setups. */
  readonly readyRequests: ReadonlyMap<PeerId, Slot>;
  readonly coordination: Coordination | undefined;
  /** Number of attempts that this party has started. */
  readonly counter: number;
  /** Keyed by attempt id. At most two per coordinator. */
  readonly attempts: ReadonlyMap<string, Attempt>;
  /** Number of packages seen. Reported as the number of attempts on completion. */
  readonly packages: number;
  readonly earlyShares: ReadonlyMap<PeerId, readonly EarlyShare[]>;
  readonly refused: ReadonlyMap<PeerId, Refusal>;
  readonly culprits: ReadonlyMap<PeerId, Fault>;
  /** Parties that missed a timeout and have not responded since. Errors name them. */
  readonly silent: ReadonlySet<PeerId>;
  /**
   * For each signer, how many times it has been marked silent. Such signers are still asked, but
   * picked last. A late share does not reset the count, because it may never be verified.
   */
  readonly misses: ReadonlyMap<PeerId, number>;
  /** Parties that our attempts skip until the current wait ends. */
  readonly skipped: ReadonlySet<PeerId>;
  /**
   * Holders that reported a preprocessed nonce pair as lost. This session uses no more of their
   * preprocessed commitments, or faulty holders could force one attempt after another.
   */
  readonly lostNonces: ReadonlySet<PeerId>;
  /** Number of retries because signers were busy with another coordinator or session. */
  readonly yields: number;
  /** Number of times that waiting for shares timed out. */
  readonly timeouts: number;
  /** True once this host has discarded its attempts after a pause. */
  readonly wasPaused: boolean;
  readonly supersededBy: SessionId | undefined;
  /** True if this session has yielded to another session in which we sent a share. */
  readonly leased: boolean;
  /**
   * The coordinator that holds our lease. Until the lease ends, we sign for no other coordinator.
   */
  readonly leasedTo: PeerId | undefined;
  /** The coordinators that have had a lease. Each gets only one lease. */
  readonly leasesGranted: ReadonlySet<PeerId>;
  /**
   * For each coordinator, the requests and packages that have restarted our takeover timer. Each
   * counts only once.
   */
  readonly progress: ReadonlyMap<PeerId, ReadonlySet<string>>;
  readonly timers: ReadonlySet<string>;
  readonly result: VerifiedResult | undefined;
  /** Inputs that are waiting for a large message to be hashed, keyed by group commitment in hex. */
  readonly awaitingHash: ReadonlyMap<string, readonly SigningInput[]>;
  /** Number of hash computations that each peer has triggered. */
  readonly hashesByPeer: ReadonlyMap<PeerId, number>;
}

/** How a session ended. `done` is emitted again if a valid result arrives after a failure. */
export type SigningOutcome =
  | {
      readonly state: 'completed';
      readonly result: SignatureResult;
      /** The signed result record. */
      readonly record: Uint8Array;
      readonly attempts: number;
      readonly culprits: readonly PeerId[];
    }
  | Failure;

export type SigningInput =
  | SessionInput
  /** Fed back by the shell in response to the `signOwn` effect. */
  | { readonly type: 'signOwn'; readonly attempt: string }
  /**
   * The asynchronous response to a `challenge` effect. `digest` is the output of
   * `StreamingHashes.challenge`.
   */
  | {
      readonly type: 'challenge';
      readonly groupCommitment: Uint8Array;
      readonly digest: Uint8Array;
    }
  /** ECDSA: an OT setup became available, or the key's shares were replaced. */
  | { readonly type: 'setupsChanged' }
  /** The last stream to a peer was closed. The peer may reconnect. */
  | { readonly type: 'gone'; readonly peer: PeerId }
  /** This session must yield, because another session for the same request has priority. */
  | ({ readonly type: 'superseded' } & Supersession)
  | { readonly type: 'resumed' }
  /** This node will not sign, because of its policy or operator or because it is shutting down. */
  | ({ readonly type: 'withdraw' } & Refusal)
  /** This node may now sign, because its lost share was repaired. */
  | { readonly type: 'shareRestored'; readonly share: KeyShare }
  /** A holder refused the proposal itself. `from` is authenticated. */
  | ({ readonly type: 'refused'; readonly from: PeerId } & Refusal)
  /** A signed result for this request from another session or from the DHT. */
  | { readonly type: 'result'; readonly record: Uint8Array };

/** Effects that the shell must run in order. */
export type SigningEffect =
  | CommonEffect
  /**
   * The shell must pass the preceding effects to the network and then feed `signOwn` back as the
   * next input. That lets the other signers compute their shares while this node computes its own.
   */
  | { readonly type: 'signOwn'; readonly attempt: string }
  /**
   * Like `send`, for an ECDSA round message. The receiver gets the proposal from the coordinator, so
   * the shell must not attach it. `name` is the number of the round, for tracing.
   */
  | {
      readonly type: 'sendRound';
      readonly name: string;
      readonly to: PeerId;
      readonly envelope: Uint8Array;
    }
  /**
   * The shell must hash the message for this group commitment and feed back a `challenge` input. It
   * may deliver other inputs in the meantime.
   */
  | { readonly type: 'challenge'; readonly groupCommitment: Uint8Array }
  | Released
  /**
   * The best valid result (the one with the smallest CID) so far. The shell must store and publish
   * it.
   */
  | { readonly type: 'record'; readonly result: VerifiedResult }
  /** A message was ignored without blame. It is logged and counted, but is not progress. */
  | { readonly type: 'ignored'; readonly from: PeerId; readonly reason: string }
  | { readonly type: 'done'; readonly outcome: SigningOutcome };

export type SigningStep = Step<SigningState, SigningEffect>;

/** The names used in `event` effects. They are published, and `driving` means "coordinating". */
const SIGNING_EVENTS = [
  'started',
  'driving',
  'package',
  'share',
  'gathered',
  'aborted',
  'refused',
  'culprit',
  'superseded',
  'resumed',
  'result',
] as const;
export type SigningEvent = (typeof SIGNING_EVENTS)[number];
