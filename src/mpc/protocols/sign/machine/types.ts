/**
 * The state, inputs and effects of a signing session. Every holder runs one machine for each
 * session. So does a proposer without a share, which drives but cannot sign.
 *
 * | phase     | input                                        | next                            |
 * | --------- | -------------------------------------------- | ------------------------------- |
 * | ready     | start                                        | running; completed if a result  |
 * |           |                                              | is known                        |
 * | running   | a verifying result, own or another's         | completed                       |
 * | running   | fewer than threshold holders can still sign  | failed                          |
 * | running   | withdraw (self)                              | failed                          |
 * | running   | cancel (proposer only)                       | cancelled                       |
 * | running   | timer `deadline`                             | expired                         |
 * | failed, expired, cancelled | a verifying result          | completed                       |
 * | completed | a verifying result with a smaller CID        | completed, with that result     |
 * | completed | a driver still at work                       | completed; it is sent the result|
 * | terminal  | anything else                                | unchanged                       |
 *
 * Within `running` a party may drive (`drive`), hold nonces for drivers (`vault`), take part in
 * attempts (`attempts`), sign for one driver alone for a while (`pledgedTo`) and stand back for
 * another session of the same request (`supersededBy`).
 * @module
 */

import type { PeerId, SessionId } from '../../../../base/brands.ts';
import type { Step } from '../../../../base/machine-runner.ts';
import type { SigningRequest } from '../../../policy/request.ts';
import type { NonceCommitment, Suite } from '../../../suites/types.ts';
import type {
  CommonEffect,
  Failure,
  KeyInfo,
  KeyShare,
  MachineDeps,
  SessionInput,
  SignatureResult,
  SignedProposal,
  SignProposal,
} from '../../../types.ts';
import type { NoncePort } from '../nonces/types.ts';
import type { Released, StandBack } from './arbiter.ts';
import type { Fault, Refusal } from './messages.ts';
import type { VerifiedResult } from './result.ts';
import type { SigningTiming } from './timing.ts';
import type { NonceVault, Slot } from './vault.ts';

/** What a session begins with: the proposal, and the request that it is for. */
export interface SigningStart extends SigningRequest {
  readonly sealed: SignedProposal<SignProposal>;
  /**
   * Absent on a proposer that holds none, and on a holder that waits for its operator. The shell
   * owns and wipes it.
   */
  readonly share?: KeyShare;
  /** The node's durable boot counter. */
  readonly boot: number;
  /**
   * Attempts are numbered from here, by default from 0. A session that this run forgot and opens
   * again must not repeat a number: two packages with one number are proof of fraud.
   */
  readonly countFrom?: number;
  /** A result of this request that the node already has. */
  readonly result?: Uint8Array;
}

/** The synchronous world of the machine, with the suite of the key. */
export interface SigningDeps extends MachineDeps {
  readonly suite: Suite;
  readonly timing: SigningTiming;
  /** Commitments that were exchanged ahead; absent without a share. */
  readonly nonces?: NoncePort;
  /** What is known of the key's epochs by now, the newest first. */
  readonly epochs?: () => readonly KeyInfo[];
}

/** A commitment of a holder, its points checked. */
export interface Commitment extends NonceCommitment {
  readonly author: PeerId;
  readonly holderBoot: number;
  /** The number of a pair that was exchanged ahead; absent when it was made for this attempt. */
  readonly seq?: number;
}

/** A commitment that was made for one slot, as its holder signed it. */
export interface SignedCommitment extends Commitment {
  readonly envelope: Uint8Array;
}

/**
 * A signature share. Not checked alone until an aggregate fails.
 * @property envelope as its author signed it; absent for this party's own.
 */
export interface SignedShare {
  readonly share: Uint8Array;
  readonly envelope?: Uint8Array;
}

/** A package that this party drives or signs, and the shares that came for it. */
export interface Attempt {
  /** Hex of the tagged hash of (sid, driver, package); the package contains boot and counter. */
  readonly id: string;
  readonly slot: Slot;
  /** The package as its driver signed it. */
  readonly envelope: Uint8Array;
  /** The signer set in index order. */
  readonly members: readonly Commitment[];
  /** By party index. */
  readonly shares: ReadonlyMap<number, SignedShare>;
  /** Has a bad share: it can never be aggregated. */
  readonly failed: boolean;
}

/** A share that came before its package. */
interface EarlyShare extends SignedShare {
  readonly attempt: string;
}

/** This party's work as a driver. */
export interface Drive {
  readonly slot: Slot;
  /** The commit request as signed, to be repeated; absent when none was needed. */
  readonly request: Uint8Array | undefined;
  /** The first valid commitment of each holder, in order of arrival. */
  readonly commitments: ReadonlyMap<PeerId, SignedCommitment>;
  /** How long this party waits before it acts again, in ms. */
  readonly waitMs: number;
  /** Set once the package was sent. */
  readonly attempt: string | undefined;
}

/** What stays the same for the whole session. */
export interface Session {
  readonly sid: SessionId;
  readonly start: SigningStart;
  readonly proposer: PeerId;
  /** Party index by holder, in index order. */
  readonly holders: ReadonlyMap<PeerId, number>;
  /** Holders and proposer: everyone with a machine for this session. */
  readonly members: readonly PeerId[];
  /** The holders other than the proposer, in the order in which they drive after it. */
  readonly ranked: readonly PeerId[];
  /** 0 for the proposer, then 1, 2, ... */
  readonly rank: number;
}

/** The phases of a signing session; a subset of the session states. */
type SigningPhase = 'ready' | 'running' | 'completed' | 'failed' | 'expired' | 'cancelled';

/** One state of the machine. Immutable but for the vault. */
export interface SigningState {
  readonly session: Session;
  readonly phase: SigningPhase;
  /** The number of waits before it takes over: its rank, or its place among the signers. */
  readonly turn: number;
  /** Shared with every other state of the session on purpose; see vault.ts. */
  readonly vault: NonceVault;
  readonly drive: Drive | undefined;
  /** Attempts started by this party. */
  readonly counter: number;
  /** At most two per driver. */
  readonly attempts: ReadonlyMap<string, Attempt>;
  /** Packages seen; the number of attempts that a result reports. */
  readonly packages: number;
  readonly early: ReadonlyMap<PeerId, readonly EarlyShare[]>;
  readonly refused: ReadonlyMap<PeerId, Refusal>;
  readonly culprits: ReadonlyMap<PeerId, Fault>;
  /** Parties that owe an answer; they are asked again, but chosen last. */
  readonly silent: ReadonlySet<PeerId>;
  /** Parties that this party's attempts leave out until its next wait is over; see drive.ts. */
  readonly aside: ReadonlySet<PeerId>;
  /** How often this party shortened its wait because signers stood back. */
  readonly yields: number;
  /** How often this party waited in vain for shares. */
  readonly waits: number;
  readonly supersededBy: SessionId | undefined;
  /** A share of this party has left for the session that it stands back for. */
  readonly bound: boolean;
  /** The driver that this party signs for alone, as long as a pledge lasts; see pledge.ts. */
  readonly pledgedTo: PeerId | undefined;
  /** The drivers that this party pledged itself to, once each. */
  readonly pledged: ReadonlySet<PeerId>;
  /** Steps of drivers that counted as progress; none counts twice. */
  readonly progress: ReadonlyMap<PeerId, ReadonlySet<string>>;
  readonly timers: ReadonlySet<string>;
  readonly result: VerifiedResult | undefined;
  /** Inputs that wait for a hash of the message, by group commitment in hex; see challenge.ts. */
  readonly unhashed: ReadonlyMap<string, readonly SigningInput[]>;
  /** How many hashes each peer's messages asked for. */
  readonly hashesFor: ReadonlyMap<PeerId, number>;
}

/** How a session ended. `done` comes again when evidence turns a failure into a completion. */
export type SigningOutcome =
  | {
      readonly state: 'completed';
      readonly result: SignatureResult;
      /** The sealed record of the result. */
      readonly record: Uint8Array;
      readonly attempts: number;
      readonly culprits: readonly PeerId[];
    }
  | Failure;

/** What can happen to a signing session. */
export type SigningInput =
  | SessionInput
  /** Returned by the shell for the effect of the same name. */
  | { readonly type: 'signOwn'; readonly attempt: string }
  /**
   * Answers the effect of the same name, at any time. `digest` is that of
   * `PartwiseHashing.challenge`.
   */
  | {
      readonly type: 'challenge';
      readonly groupCommitment: Uint8Array;
      readonly digest: Uint8Array;
    }
  /** The last stream to a peer was lost. It may come back. */
  | { readonly type: 'gone'; readonly peer: PeerId }
  /** The arbiter lets another session of this request go first; see `Standing`. */
  | ({ readonly type: 'superseded' } & StandBack)
  | { readonly type: 'resumed' }
  /** This node will not sign: policy, an operator, draining. */
  | ({ readonly type: 'withdraw' } & Refusal)
  /** The operator of this node approved, or its lost share is back: from now on it may sign. */
  | { readonly type: 'approved'; readonly share: KeyShare }
  /** A holder answered the proposal itself with a refusal; `from` was authenticated. */
  | ({ readonly type: 'refused'; readonly from: PeerId } & Refusal)
  /** A sealed result of this request from elsewhere: another session, the record store. */
  | { readonly type: 'result'; readonly record: Uint8Array };

/** Effects for the shell to run, in order. */
export type SigningEffect =
  | CommonEffect
  /**
   * Feed {type: 'signOwn', attempt} back as the next input, after the effects before this one were
   * handed to the network: the others compute their shares while this node computes its own.
   */
  | { readonly type: 'signOwn'; readonly attempt: string }
  /**
   * Hash the message for a group commitment, and feed the input of the same name. Other inputs need
   * not wait for it.
   */
  | { readonly type: 'challenge'; readonly groupCommitment: Uint8Array }
  | Released
  /** A valid result of this request, the best so far. To be stored and published. */
  | { readonly type: 'record'; readonly result: VerifiedResult }
  /** A message that was refused without blame. For a log line and a counter; not progress. */
  | { readonly type: 'ignored'; readonly from: PeerId; readonly reason: string }
  | { readonly type: 'done'; readonly outcome: SigningOutcome };

/** A state and the effects of the step to it. */
export type SigningStep = Step<SigningState, SigningEffect>;

/** Events of a signing session, as the effect `event` names them. */
const SIGNING_EVENTS = [
  'started',
  'driving',
  'package',
  'share',
  'gathered',
  'approved',
  'refused',
  'culprit',
  'superseded',
  'resumed',
  'result',
] as const;
/** Name of an event. */
export type SigningEvent = (typeof SIGNING_EVENTS)[number];
