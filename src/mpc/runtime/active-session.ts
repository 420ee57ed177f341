/**
 * A session with a machine on this node, as everything else sees it, whatever its kind.
 * @module
 */
import type { Millis, PeerId, SessionId } from '../../base/brands.ts';
import type { Cancel } from '../../base/ports.ts';
import type { ParsedMessage } from '../formats/types.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { Failure, SignedProposal } from '../types.ts';
import type { ProposeBody } from './wire.ts';

/** How a session ended, of whatever kind. */
export type Ended<C> = (C & { readonly state: 'completed' }) | Failure;

/** A session with a machine on this node. */
export interface ActiveSession {
  readonly sid: SessionId;
  readonly signed: SignedProposal;
  readonly parties: readonly PeerId[];
  /** What its parties need to take part; undefined for one that came back from the disk. */
  readonly body: ProposeBody | undefined;
  /** Of a signature: what is signed. */
  readonly what?: ParsedMessage;
  /** When the machine last reported something. */
  readonly lastProgress: Millis;
  /** Whether it has ended; it may still answer those who missed the end. */
  readonly ended: boolean;
  /** Keeps a share for a certificate that may come; never put away. */
  readonly pending: boolean;
  /** Running timers. */
  readonly timers: number;
  /** How long the transport keeps an undelivered message, in ms. Unset for its default. */
  readonly messageTtlMs?: number;
  /**
   * Delays the gossip about the session's start, in ms. If the session completes sooner, only its
   * proposer reports it. Unset to report at once.
   */
  readonly reportDelayMs?: number;
  start(): void;
  /** Returns the proposal for a participant that asks for it. */
  proposalFor(peer: PeerId, body: ProposeBody): ProposeBody;
  /** A key was added or changed. It need not be the key of this session. */
  onKeyChanged(entry: KeyEntry): void;
  /** Calls back when the session ends, or at once if it has ended. */
  onEnd(callback: (end: Ended<object>) => void): Cancel;
  /** This host's operator cancelled the session. */
  cancelByOperator(reason: string): void;
  receive(from: PeerId, envelope: Uint8Array): void;
  cancel(by: PeerId, reason: string): void;
  /** Drops the machine and everything it holds. */
  close(): void;
}
