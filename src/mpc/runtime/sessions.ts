/**
 * The sessions of this node as requests and answers to peers see them. `registry.ts` is the one
 * implementation; everybody else imports this file, so that imports run one way.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import type { PolicyContext } from '../policy/policy.ts';
import type { SigningRequest } from '../policy/request.ts';
import type { KeygenSession } from '../protocols/dkg/keygen-session.ts';
import type { OldEpoch } from '../protocols/dkg/machine/reshare-dealing.ts';
import type { ReshareSession } from '../protocols/dkg/reshare-session.ts';
import type { RepairStart } from '../protocols/repair/machine/types.ts';
import type { RepairSession } from '../protocols/repair/repair-session.ts';
import type { VerifiedResult } from '../protocols/sign/machine/result.ts';
import type { SigningStart } from '../protocols/sign/machine/types.ts';
import type { SigningSession } from '../protocols/sign/signing-session.ts';
import type {
  DkgProposal,
  KeygenProposal,
  ReshareProposal,
  SignedProposal,
  SignProposal,
} from '../types.ts';
import type { SessionReports } from './session-reports.ts';
import type { ProposeBody } from './wire.ts';

/** Every kind of session. */
export type AnySession = KeygenSession | ReshareSession | RepairSession | SigningSession;

/** Every session with a machine here. */
export interface Sessions {
  /** The node as policy sees it now. */
  readonly policy: PolicyContext;
  readonly reports: SessionReports;
  /** Sessions, the ended ones that still answer among them. */
  live(): readonly AnySession[];
  find(sid: SessionId): AnySession | undefined;
  has(sid: SessionId): boolean;
  /** Whether a key, or a session that makes one, has the name. */
  nameTaken(name: string, exceptImportsOf?: Uint8Array): boolean;
  /**
   * One change of an epoch at a time: a seat that agreed to one agrees to no other.
   * @throws CONFLICT.
   */
  checkUnlocked(proposal: ReshareProposal): void;
  /** Opens a key generation that this node may take part in. The machine remembers it durably. */
  openKeygen(sealed: SignedProposal<KeygenProposal>, body: ProposeBody): Promise<KeygenSession>;
  /** Opens a refresh or a reshare; see {@link openKeygen}. */
  openReshare(
    sealed: SignedProposal<ReshareProposal>,
    body: ProposeBody,
    old: OldEpoch,
  ): Promise<ReshareSession>;
  /** Opens the repair of a share. */
  openRepair(start: RepairStart, body: ProposeBody): Promise<RepairSession>;
  /**
   * Opens a signing session.
   * @param informed peers that have the proposal.
   * @throws BAD_MESSAGE when the proposal does not fit its request; what `checkStart` throws.
   */
  openSigning(
    start: SigningStart,
    body: ProposeBody,
    informed: readonly PeerId[],
  ): Promise<SigningSession>;
  /** Takes a session that ends in a certificate up again as the disk has it. */
  resumeDealt(sealed: SignedProposal<DkgProposal>): Promise<void>;
  /** One opening per session at a time; later callers get the first one's outcome. */
  once(sid: SessionId, work: () => Promise<void>): Promise<void>;
  /** Watches a session that others run until it ends, or its time is over. */
  observe(sealed: SignedProposal): void;
  /** Hands an envelope to the network, in order per peer; silence is not an error. */
  send(sid: SessionId, to: readonly PeerId[], envelope: Uint8Array): void;
  /** A valid result that ended a session; the other sessions of the request end with it. */
  learnResult(
    sealed: SignedProposal<SignProposal>,
    result: VerifiedResult,
    request: SigningRequest,
  ): void;
  /** @throws BUSY if too many attested sessions of this proposer wait for their outcome. */
  checkUnfinished(proposer: PeerId, isHandover?: boolean): void;
  /** Cancels this node's part in the signatures of a key. */
  endSigning(keyId: KeyId, reason: string): void;
  /** Ends the unfinished refreshes and reshares of a key, so that none stores another share. */
  endResharing(keyId: KeyId, reason: string): void;
  /** Abandons the unfinished imports of a public key. */
  endImports(groupKey: Uint8Array): void;
}
