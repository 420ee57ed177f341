/**
 * The interface through which the runtime handles an active session. A session is one run of a
 * threshold protocol, and starts with a signed request, the proposal. It is active on a host while
 * its state machine is in memory there.
 * @module
 */
import type { Millis, PeerId, SessionId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';
import type { Cancel } from '../../base/ports.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { Failure, SignedProposal } from '../types.ts';
import type { ProposeBody } from './wire.ts';

/** The outcome of a session. `C` holds the fields that a protocol adds on success. */
export type Ended<C> = (C & { readonly state: 'completed' }) | Failure;

export interface ActiveSession {
  readonly sid: SessionId;
  readonly signed: SignedProposal;
  readonly parties: readonly PeerId[];
  /**
   * The proposal as it is sent to participants. Undefined if the session was restored from disk.
   */
  readonly body: ProposeBody | undefined;
  /** The parsed message, if this is a signing session with one item. */
  readonly what?: ParsedMessage | undefined;
  /** The hosts whose shares made the signature, once a signing session has completed. */
  readonly signers?: readonly PeerId[] | undefined;
  /** The outcome of each request, once a session that serves several has ended. */
  readonly outcomes?: readonly Ended<object>[] | undefined;
  /** When the machine last emitted an event. */
  readonly lastProgress: Millis;
  /** An ended session stays in memory for a while, to respond to peers that missed its end. */
  readonly ended: boolean;
  /**
   * True while the session keeps a new share because the key's certificate (the outcome, signed by
   * all participants) may still arrive. A pending session is never evicted from memory.
   */
  readonly pending: boolean;
  readonly timers: number;
  /**
   * How long the transport keeps an undelivered message, in ms. If unset, the transport's default
   * applies.
   */
  readonly messageTtlMs?: number;
  /**
   * Delays the gossip about the session's start, in ms. If the session completes sooner, only its
   * proposer reports it. If unset, the start is reported at once.
   */
  readonly reportDelayMs?: number;
  start(): void;
  /** A participant has asked for the proposal. */
  onProposalFetched(peer: PeerId): void;
  /** A key was added or changed. It need not be the key of this session. */
  onKeyChanged(entry: KeyEntry): void;
  /** Calls back when the session ends, or at once if it has ended. */
  onEnd(callback: (end: Ended<object>) => void): Cancel;
  /** This host's operator cancelled the session. */
  cancelByOperator(reason: string): void;
  receive(from: PeerId, envelope: Uint8Array): void;
  cancel(by: PeerId, reason: string): void;
  /** Stops the machine, cancels its timers and wipes its secrets. */
  close(): void;
  /** Closes a session whose record could not be written, and fails its waiters. Reports nothing. */
  discard(error: ErrorShape): void;
}
