/**
 * State, inputs and effects of the DKG state machine on one participant. After the two rounds of
 * Pedersen's DKG, every participant stores its share and attests, which means that it signs a
 * statement of the outcome. All n statements together form the key certificate. Instead of
 * attesting, a participant can send a refusal, which is a signed promise never to attest.
 *
 * The machine is pure, and its caller (the shell) performs the effects. `clearance` and `consent`
 * in the table are described in {@link KeygenEffect}.
 *
 * | phase      | waits for                     | then                                           |
 * | ---------- | ----------------------------- | ---------------------------------------------- |
 * | accepting  | `stored accepted`             | send Round1 -> round1                          |
 * | commit     | n - 1 Commit messages         | send Round1 -> round1                          |
 * | round1     | n valid Round1 messages       | send Echo -> echo                              |
 * | echo       | n identical Echo messages     | send each receiver its Round2 -> round2        |
 * | round2     | n - 1 valid subshares         | get clearance, store the share -> storing      |
 * | storing    | `stored share` or `consent`   | send Statement -> attested                     |
 * | attested   | n identical Statements        | store the certificate -> certifying            |
 * | certifying | `stored certificate`          | send Certificate, report completion -> over    |
 * | refusing   | `stored refusal`              | send Refusal, wipe the share, report -> over   |
 * | watching   | a Certificate or a Refusal    | (only for a proposer that is no participant)   |
 * | over       | nothing; answers inquiries    | a late certificate still completes the session |
 *
 * With a commitment round, `accepting` sends Commit and leads to `commit` instead (commit.ts).
 *
 * Before `attested`, every failure leads to `refusing`. After it, a failure ends the session with
 * `pending: true`, and the participant keeps its share unused until it receives one of:
 *
 * - The certificate, which completes the session.
 * - Another participant's refusal, which it stores and forwards. It keeps the share even then,
 *   because the refuser may have sent a statement to others, so a certificate could still appear
 *   (invariant K4 in src/INVARIANTS.md).
 * - A reason to abandon a key generation (abandon.ts). It then refuses, and keeps the share too.
 *
 * While it waits, it sends inquiries, which ask the others how the session ended. It does so
 * periodically and whenever a participant reconnects.
 * @module
 */

import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { ErrorShape } from '../../../../base/errors.ts';
import type { Secret } from '../../../../threshold/secret.ts';
import type {
  DkgPublic,
  DkgRound1,
  DkgSecret,
  KeyShare,
  Suite,
} from '../../../../threshold/types.ts';
import type {
  CommonEffect,
  DkgProposal,
  Failure,
  KeyInfo,
  MachineDeps,
  SessionInput,
  SignedProposal,
} from '../../../types.ts';
import type { Dealing } from './dealing.ts';
import type { OpenedMessage } from './messages.ts';

const KEYGEN_PHASES = [
  'accepting',
  'commit',
  'round1',
  'echo',
  'round2',
  'storing',
  'attested',
  'certifying',
  'refusing',
  'watching',
  'over',
] as const;
type KeygenPhase = (typeof KEYGEN_PHASES)[number];

/** The machine's dependencies. `suite` is the ciphersuite named in the proposal. */
export interface KeygenDeps extends MachineDeps {
  /**
   * If true, the machine emits `clearance` before it attests, so that the shell can run a last
   * check.
   */
  readonly needsClearance?: boolean;
  readonly suite: Suite;
  /** Required for a reshare. For a new key it is derived from the proposal. */
  readonly dealing?: Dealing;
}

/**
 * The public outcome that a participant attests. It is the same for all and is stored with the
 * share.
 */
export interface Attestation {
  readonly keyId: KeyId;
  readonly public: DkgPublic;
  /** 32-byte hash of the session id and all round 1 messages. */
  readonly transcript: Uint8Array;
}

export type KeygenInput =
  | SessionInput
  /** A certificate obtained outside the session, from the DHT or from a peer on connect. */
  | { readonly type: 'certificate'; readonly certificate: Uint8Array }
  /** Responses to `clearance`: `cleared` allows attesting and `withdraw` forbids it. */
  | { readonly type: 'cleared' }
  | { readonly type: 'withdraw'; readonly error: ErrorShape }
  /**
   * A peer connected. If this participant is waiting for the outcome, it asks that peer
   * immediately.
   */
  | { readonly type: 'connected'; readonly peer: PeerId }
  /** All participants that the roster lists as removed. */
  | { readonly type: 'removed'; readonly peers: readonly PeerId[] }
  /** The operator has decided to stop waiting for the certificate. */
  | { readonly type: 'abandon'; readonly reason: string };

export type KeygenOutcome =
  | {
      readonly state: 'completed';
      readonly keyInfo: KeyInfo;
      readonly certificate: Uint8Array;
    }
  | Failure;

export type KeygenEffect =
  | CommonEffect
  /** Asks the shell whether this participant may attest. The machine keeps running meanwhile. */
  | { readonly type: 'clearance' }
  /** Durably record that this participant joined, so that it never starts the session again. */
  | {
      readonly type: 'store';
      readonly name: 'accepted';
      readonly signed: SignedProposal<DkgProposal>;
    }
  /**
   * Write, sync, read back and run `checkPending`, then respond with `stored`. The machine wipes
   * the share's buffer on that response, so the shell must keep a copy.
   */
  | {
      readonly type: 'store';
      readonly name: 'share';
      readonly share: KeyShare;
      readonly attestation: Attestation;
    }
  /**
   * Replaces `share` for a participant of a reshare that gets no new share. Durably record that it
   * agrees to this reshare, and to no competing reshare of the same shares.
   */
  | { readonly type: 'store'; readonly name: 'attestation'; readonly attestation: Attestation }
  /** Write and sync. Keep the refusal for as long as participants may send inquiries. */
  | {
      readonly type: 'store';
      readonly name: 'refusal';
      readonly refusal: Uint8Array;
      /** True if this participant abandons the session, which the proposer alone cannot cause. */
      readonly abandons: boolean;
    }
  /** Write and sync. */
  | {
      readonly type: 'store';
      readonly name: 'certificate';
      readonly certificate: Uint8Array;
      readonly keyInfo: KeyInfo;
    }
  /**
   * Destroy the share that this session stored, if any. Emitted only after our own refusal is on
   * disk, and only if we have not attested.
   */
  | { readonly type: 'wipe' }
  /**
   * The session ended. May be emitted again with `completed`, more culprits or `pending: false`.
   * While `pending` is true, the shell must keep the share and keep the machine running.
   */
  | { readonly type: 'done'; readonly outcome: KeygenOutcome; readonly pending: boolean };

/** The records of a session that were found on disk after a restart. */
export interface PersistedKeygen {
  readonly signed: SignedProposal<DkgProposal>;
  /** Present only if the session's stored share was readable and passed `checkPending`. */
  readonly attestation?: Attestation;
  readonly refusal?: Uint8Array;
  readonly certificate?: Uint8Array;
}

/** A round 1 message that the suite has verified. */
export interface Round1Entry extends DkgRound1 {
  readonly envelope: Uint8Array;
  readonly bytes: Uint8Array;
  /** Tagged SHA-256 of the signed bytes. The echo broadcast compares these. */
  readonly hash: Uint8Array;
}

export interface ReceivedSubshare {
  readonly subshare: Secret;
  /** The dealer's signed message, which contains the subshare. A complaint publishes it. */
  readonly envelope: Secret;
}

/**
 * One participant's state. Maps are keyed by participant index. It contains secrets, so never print
 * it.
 */
export interface KeygenState {
  readonly signed: SignedProposal<DkgProposal>;
  readonly dealing: Dealing;
  /** This participant's index, or 0 for a proposer that only watches. */
  readonly index: number;
  readonly phase: KeygenPhase;
  /** True once our statement may have been sent. From then on we never wipe the share. */
  readonly attested: boolean;
  readonly secret: DkgSecret | undefined;
  /** The other dealers' messages of the commitment round. */
  readonly commits: ReadonlyMap<number, OpenedMessage<'commit'>>;
  readonly round1: ReadonlyMap<number, Round1Entry>;
  readonly echoes: ReadonlyMap<number, OpenedMessage<'echo'>>;
  /** The subshares addressed to us, keyed by dealer. They are verified after the echo phase. */
  readonly round2: ReadonlyMap<number, ReceivedSubshare>;
  readonly statements: ReadonlyMap<number, OpenedMessage<'statement'>>;
  readonly attestation: Attestation | undefined;
  /** Held only from the end of round 2 until the shell responds to the `store` effect. */
  readonly share: KeyShare | undefined;
  /** The refusal that ended the session, ours or another participant's. */
  readonly refusal: Uint8Array | undefined;
  readonly certificate: Uint8Array | undefined;
  readonly keyInfo: KeyInfo | undefined;
  /** Indices of the participants that provably violated the protocol. */
  readonly culprits: ReadonlySet<number>;
  /** The failure to report once the refusal is stored. */
  readonly failure: Failure | undefined;
  readonly ended: KeygenOutcome | undefined;
  /** True if the session has ended but its share must be kept. */
  readonly pending: boolean;
  /** Delay before the next inquiry. */
  readonly inquireMs: number;
  /** The participants that have sent a statement or a refusal since our last inquiry. */
  readonly responded: ReadonlySet<number>;
  /** The participants that have been removed from the roster. */
  readonly removed: ReadonlySet<number>;
  /** Peers that have already been reported for an invalid packet. */
  readonly reportedSenders: ReadonlySet<PeerId>;
}
