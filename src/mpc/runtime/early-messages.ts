/**
 * Buffers session messages that arrive before the session's proposal. If the proposal does not
 * arrive within a grace period, it is fetched from the message's sender, because the proposer may
 * have crashed while sending it.
 * @module
 */
import type { PeerId, SessionId } from '../../base/brands.ts';
import type { Cancel, Clock } from '../../base/ports.ts';

/** The grace period. It is short because the proposal is normally already in transit. */
const GRACE_MS = 150;
const MAX_SESSIONS = 128;
const MAX_MESSAGES = 64;
/** The buffer limit per sender. Far less than this normally arrives before a proposal. */
const MAX_SENDER_BYTES = 1_048_576;

export interface EarlyMessage {
  readonly from: PeerId;
  readonly envelope: Uint8Array;
}

interface Waiting {
  readonly messages: EarlyMessage[];
  /** For each sender, cancels the timer that fetches the proposal from it. */
  readonly senders: Map<PeerId, Cancel>;
}

/**
 * The buffer is bounded. It evicts the oldest session when there are too many, and drops new
 * messages when a session or a sender is at its limit.
 */
export class EarlyMessages {
  readonly #clock: Clock;
  readonly #fetchProposal: (sid: SessionId, from: PeerId) => void;
  readonly #waiting = new Map<SessionId, Waiting>();

  /**
   * @param fetchProposal is called once for every sender, because any of them may have crashed
   * since.
   */
  constructor(clock: Clock, fetchProposal: (sid: SessionId, from: PeerId) => void) {
    this.#clock = clock;
    this.#fetchProposal = fetchProposal;
  }

  get timers(): number {
    return [...this.#waiting.values()].reduce((sum, { senders }) => sum + senders.size, 0);
  }

  add(sid: SessionId, message: EarlyMessage): void {
    if (this.#bytesOf(message.from) + message.envelope.length > MAX_SENDER_BYTES) return;
    const known = this.#waiting.get(sid);
    const waiting = known ?? { messages: [], senders: new Map<PeerId, Cancel>() };
    this.#waiting.set(sid, waiting);
    if (waiting.messages.length < MAX_MESSAGES) waiting.messages.push(message);
    const { from } = message;
    if (!waiting.senders.has(from)) {
      waiting.senders.set(
        from,
        this.#clock.after(GRACE_MS, () => this.#fetchProposal(sid, from)),
      );
    }
    const oldest = this.#waiting.keys().next();
    if (this.#waiting.size > MAX_SESSIONS && oldest.done !== true) this.take(oldest.value);
  }

  /** Removes and returns the messages of a session. */
  take(sid: SessionId): readonly EarlyMessage[] {
    const waiting = this.#waiting.get(sid);
    for (const cancel of waiting?.senders.values() ?? []) cancel();
    this.#waiting.delete(sid);
    return waiting?.messages ?? [];
  }

  /**
   * Gives up on a sender after a failed fetch. Drops the session's messages if no sender is left.
   */
  forget(sid: SessionId, from: PeerId): void {
    const waiting = this.#waiting.get(sid);
    waiting?.senders.get(from)?.();
    waiting?.senders.delete(from);
    if (waiting?.senders.size === 0) this.#waiting.delete(sid);
  }

  #bytesOf(sender: PeerId): number {
    let bytes = 0;
    for (const { messages } of this.#waiting.values()) {
      for (const { from, envelope } of messages) if (from === sender) bytes += envelope.length;
    }
    return bytes;
  }

  close(): void {
    for (const sid of this.#waiting.keys()) this.take(sid);
  }
}
