/**
 * The interface between the session runtime and a threshold protocol. Each folder in `protocols`
 * implements it once, and `service/kinds.ts` lists the implementations.
 *
 * A session is one run of a protocol. It starts with a proposal, which is a request signed by the
 * proposing host. The runtime passes a proposal to the implementation (the kind) that its `kind`
 * field names. A session is active on a host while its state machine is in memory there.
 * @module
 */

import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { SessionResponse } from '../api/responses.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { EventData } from '../sessions/events.ts';
import type { SessionView } from '../sessions/fold.ts';
import type { RegisterOptions } from '../sessions/store.ts';
import type { KeyInfo, Party, Proposal, SignedProposal } from '../types.ts';
import type { ProposeBody } from './wire.ts';

/** The hosts that a proposal invites. */
export interface Participants {
  readonly parties: readonly PeerId[];
  /** How many of these hosts must join before the session can run. */
  readonly needed: number;
}

/** The fields of a session's API response that depend on its kind. */
export interface SessionDescription
  extends Pick<
    SessionResponse,
    | 'refresh'
    | 'keyId'
    | 'key'
    | 'purpose'
    | 'requester'
    | 'messageHash'
    | 'hash'
    | 'path'
    | 'requestId'
    | 'askId'
    | 'items'
    | 'refusals'
    | 'requestedBy'
    | 'deadline'
  > {
  readonly parties: readonly Party[];
  /** Participants that are known to have completed, even if they did not report it. */
  readonly completedBy?: readonly PeerId[];
}

/** This host's refusal of a session, for a peer that sends a message afterwards. */
export interface LateRefusal {
  /** True if the peer will get the refusal anyway, as the response to the proposal that it sent. */
  readonly isSent: boolean;
  /** Undefined if this host did not refuse, has forgotten why, or may not tell this peer. */
  readonly reason: BzzzError | undefined;
}

/** A threshold protocol. Only the first four members are required. */
export interface SessionKind<P extends Proposal = Proposal> {
  /** The values of a proposal's `kind` field that this protocol handles. */
  readonly names: readonly P['kind'][];
  /** Returns undefined if the proposal refers to a key that this host does not know yet. */
  participants(proposal: P): Participants | undefined;
  /**
   * Validates a proposal from a peer and opens its session in the registry. The runtime has
   * verified the proposer's signature and rejected replays. Every other check is up to the kind.
   * @param from the sender, which is the proposer or a participant that relays the proposal.
   * @throws the refusal, which is returned to the sender.
   */
  admit(from: PeerId, signed: SignedProposal<P>, body: ProposeBody): Promise<void>;
  /** Describes a session for the API. The session may have ended, or may run on other hosts. */
  describe(signed: SignedProposal<P>, view: SessionView): SessionDescription;

  // Proposals and messages for sessions that are not active on this host.

  /** Whether this host may join a session again after a restart. @default false */
  readonly rejoinsAfterRestart?: boolean;
  /** Called when this host refuses a proposal. Returns what to add to the session's record. */
  onRefused?(
    from: PeerId,
    signed: SignedProposal<P>,
    body: ProposeBody,
    error: BzzzError,
  ): Pick<RegisterOptions, 'meta' | 'notes' | 'client'>;
  /** Called when a refused proposal is sent again. May throw a more useful error than CONFLICT. */
  explainRefusal?(proposal: P): void;
  /**
   * Called with the protocol message that accompanies the proposal of an unknown session.
   * @returns true if the message was the session's result, in which case no session is opened.
   */
  acceptResult?(
    from: PeerId,
    signed: SignedProposal<P>,
    body: ProposeBody,
    message: Uint8Array,
  ): Promise<boolean>;
  /**
   * Offers a message whose session is not active here. The session may be unknown, so every kind
   * is asked in turn.
   * @returns undefined unless the kind recognizes the message and handles it.
   */
  claimMessage?(from: PeerId, sid: SessionId, message: Uint8Array): Promise<void> | undefined;
  /** Responds to a peer that does not know that a session has ended or was refused here. */
  respondLate?(
    from: PeerId,
    signed: SignedProposal<P>,
    message: Uint8Array,
    refusal: LateRefusal,
  ): Promise<void>;
  /**
   * Called at the deadline of a session that ran without this host, if no ending was reported.
   * @returns the data for a `completed` event, if this host has a replica of the proposer's result.
   */
  findCompletion?(signed: SignedProposal<P>): Promise<EventData | undefined>;
  /**
   * The key epoch (generation of shares) that the session creates. A host that is still in an
   * earlier epoch fetches the key's certificate.
   */
  createdEpoch?(proposal: P): number;

  // Notifications.

  /** A peer connected or disconnected. */
  onPeer?(peer: PeerId, connected: boolean): void;
  /** A key was added or changed. Called before the sessions' own `onKeyChanged`. */
  onKeyChanged?(entry: KeyEntry): void;
  /** The operator stopped or retired a key on this host. */
  onKeyStopped?(keyId: KeyId): void;
  /** This host is about to erase its shares of a key. No session may store another one. */
  onErasingShares?(keyId: KeyId): void;
  /** A lost share of a key may be available again. */
  onShareRestored?(keyId: KeyId): void;

  // Lifecycle, in the order of the calls.

  /** Reads or cleans up stored state, before this host serves peers. */
  load?(): Promise<void>;
  /** Registers the kind's own topics and starts its background work. */
  start?(): void;
  /** Resumes the sessions that a restart interrupted. */
  recover?(): Promise<void>;
  /** The host is shutting down and accepts no new work. May be called more than once. */
  drain?(): void;
  /** Stores pending work locally, after the active sessions have had time to end. */
  flush?(): Promise<void>;
  /** Cancels timers and wipes secrets. All sessions are closed by now. */
  close?(): void;
  /** The number of pending timers outside sessions. Tests use it to find leaks. */
  readonly timers?: number;
}

/** The participants of a session that uses an existing key: the hosts that hold its shares. */
export const keyHolders = (key: KeyInfo | undefined): Participants | undefined =>
  key && { parties: key.parties.map(({ peerId }) => peerId), needed: key.threshold };

/**
 * Describes a session that uses an existing key.
 * @param key undefined if unknown on this host.
 */
export const describeKeySession = (keyId: KeyId, key: KeyInfo | undefined): SessionDescription => ({
  keyId,
  ...(key && { key: key.name, purpose: key.purpose }),
  parties: key?.parties ?? [],
});
