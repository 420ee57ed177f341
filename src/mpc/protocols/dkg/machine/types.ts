/**
 * State, inputs and effects of a key generation, as one party sees it. dealing.ts has what differs
 * in an import, a refresh and a reshare.
 *
 * | phase      | waits for                     | then                                        |
 * | ---------- | ----------------------------- | ------------------------------------------- |
 * | accepting  | `stored accepted`             | send Round1 -> round1                       |
 * | round1     | n valid Round1                | send Echo -> echo                           |
 * | echo       | n equal Echoes                | send each receiver its Round2 -> round2     |
 * | round2     | n - 1 valid subshares         | store the share, if cleared -> storing      |
 * | storing    | `stored share` or `consent`   | send Statement -> attested                  |
 * | attested   | n equal Statements            | store the certificate -> certifying         |
 * | certifying | `stored certificate`          | send Certificate, done completed -> over    |
 * | refusing   | `stored refusal`              | send Refusal, wipe its share, done -> over  |
 * | watching   | a Certificate or a Refusal    | for a proposer without a seat               |
 * | over       | nothing; it answers inquiries | a certificate still changes it to completed |
 *
 * Before `attested` every failure leads to `refusing`. From `attested` on a party never refuses. If
 * the session fails then, it ends with `pending: true`, and the party keeps its share unused until
 * one of two messages arrives:
 *
 * - the certificate: the session is completed;
 * - another party's Refusal: it is stored and passed on, and the wait ends. The share stays even
 *   then, because the refusing party may have attested to others, and a certificate can still
 *   appear (K4).
 *
 * While it waits, a party sends inquiries, by timer and whenever a party reconnects.
 * @module
 */

import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { ErrorShape } from '../../../../base/errors.ts';
import type { DkgPublic, DkgRound1, DkgSecret, Suite } from '../../../suites/types.ts';
import type {
  CommonEffect,
  DkgProposal,
  Failure,
  KeyInfo,
  KeyShare,
  MachineDeps,
  SessionInput,
  SignedProposal,
} from '../../../types.ts';
import type { Dealing } from './dealing.ts';
import type { OpenedMessage } from './messages.ts';

const KEYGEN_PHASES = [
  'accepting',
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

/** Dependencies of the machine. `suite` is the one that the proposal names. */
export interface KeygenDeps extends MachineDeps {
  /** Whether the shell has a check to make before this party attests. */
  readonly needsClearance?: boolean;
  readonly suite: Suite;
  /** What is dealt. Optional for a new key, whose dealing follows from the proposal. */
  readonly dealing?: Dealing;
}

/** What a party states about the key. Public, equal for all parties, and stored with the share. */
export interface Attestation {
  readonly keyId: KeyId;
  readonly public: DkgPublic;
  /** Hash of the session id and all first-round messages; 32 bytes. */
  readonly transcript: Uint8Array;
}

export type KeygenInput =
  | SessionInput
  /** A certificate from another source: the exchange on connect, or the record store. */
  | { readonly type: 'certificate'; readonly certificate: Uint8Array }
  /** The responses to `clearance`: this party may attest, or the reason why it must not. */
  | { readonly type: 'cleared' }
  | { readonly type: 'withdraw'; readonly error: ErrorShape }
  /** A stream to a peer opened. A party that waits for the outcome asks it at once. */
  | { readonly type: 'connected'; readonly peer: PeerId };

export type KeygenOutcome =
  | {
      readonly state: 'completed';
      readonly keyInfo: KeyInfo;
      readonly certificate: Uint8Array;
    }
  | Failure;

export type KeygenEffect =
  | CommonEffect
  /** Asks the shell whether this party may attest. The machine runs on meanwhile. */
  | { readonly type: 'clearance' }
  /** Write and sync that this party takes part, so that it never starts this session again. */
  | {
      readonly type: 'store';
      readonly name: 'accepted';
      readonly sealed: SignedProposal<DkgProposal>;
    }
  /**
   * Write, sync, read back and `checkPending`; then answer `stored`. The machine wipes the share's
   * bytes at that answer, so keep a copy and not the buffer.
   */
  | {
      readonly type: 'store';
      readonly name: 'share';
      readonly share: KeyShare;
      readonly attestation: Attestation;
    }
  /** Write and sync. A seat without a share agrees, and to no other change of this epoch. */
  | { readonly type: 'store'; readonly name: 'consent'; readonly attestation: Attestation }
  /** Write and sync. Keep it as long as parties may send inquiries. */
  | { readonly type: 'store'; readonly name: 'refusal'; readonly refusal: Uint8Array }
  /** Write and sync. */
  | {
      readonly type: 'store';
      readonly name: 'certificate';
      readonly certificate: Uint8Array;
      readonly keyInfo: KeyInfo;
    }
  /** Destroy the pending share of this session, if any. This party's own refusal is on disk. */
  | { readonly type: 'wipe' }
  /**
   * The session ended. Can follow again with `completed`, with more culprits, or with
   * `pending: false`. `pending: true`: keep the share, and keep the machine running.
   */
  | { readonly type: 'done'; readonly outcome: KeygenOutcome; readonly pending: boolean };

/** The records of a session that were on disk when the process ended. */
export interface PersistedKeygen {
  readonly sealed: SignedProposal<DkgProposal>;
  /** Present only if the pending share itself was read and passed `checkPending`. */
  readonly attestation?: Attestation;
  readonly refusal?: Uint8Array;
  readonly certificate?: Uint8Array;
}

/** A first-round message that passed the suite's check. */
export interface Round1Entry extends DkgRound1 {
  readonly envelope: Uint8Array;
  readonly bytes: Uint8Array;
  /** Tagged SHA-256 of the signed bytes, which echoes compare. */
  readonly hash: Uint8Array;
}

/** One party's view of the session. Map keys are seats. It holds secrets: never print it. */
export interface KeygenState {
  readonly sealed: SignedProposal<DkgProposal>;
  readonly dealing: Dealing;
  /** This party's seat; 0 for a proposer without one. */
  readonly index: number;
  readonly phase: KeygenPhase;
  /** A statement may have left this node. Once true, this party never refuses. */
  readonly attested: boolean;
  readonly secret: DkgSecret | undefined;
  readonly round1: ReadonlyMap<number, Round1Entry>;
  readonly echoes: ReadonlyMap<number, OpenedMessage<'echo'>>;
  /** Second-round messages for this party, by dealer; verified once the echo is complete. */
  readonly round2: ReadonlyMap<number, OpenedMessage<'round2'>>;
  readonly statements: ReadonlyMap<number, OpenedMessage<'statement'>>;
  readonly attestation: Attestation | undefined;
  /** Held only between the end of round 2 and the answer to `store share`. */
  readonly share: KeyShare | undefined;
  /** The refusal that ended the session, by this party or another one. */
  readonly refusal: Uint8Array | undefined;
  readonly certificate: Uint8Array | undefined;
  readonly keyInfo: KeyInfo | undefined;
  /** Seats that provably broke the protocol. */
  readonly culprits: ReadonlySet<number>;
  /** The failure to report once the refusal is stored. */
  readonly failure: Failure | undefined;
  readonly ended: KeygenOutcome | undefined;
  /** Whether the session ended with a share to keep. */
  readonly pending: boolean;
  /** Wait before the next inquiry, in ms. */
  readonly inquireMs: number;
  /** Senders of invalid packets; each is reported once. */
  readonly reportedSenders: ReadonlySet<PeerId>;
}
