/**
 * Exactly-once delivery to one peer over streams that break and are replaced, using sequence
 * numbers, cumulative acknowledgements and retransmission. Pure: the channel does the I/O.
 *
 * - The sender numbers its frames consecutively and keeps them until they are acknowledged. On a
 *   new stream it first retransmits all unacknowledged frames, in order.
 * - The receiver remembers the highest number delivered from each run (process lifetime) of the
 *   sender, and accepts only higher numbers. This is enough because numbers increase on every
 *   stream. A gap means that the sender let a frame expire.
 *
 * The state is in memory, so a receiver that restarts may see a message a second time.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { DataFrame, Hello, Payload } from './wire.ts';
import { sizeOf } from './wire.ts';

/** Identifies one run of a daemon by its durable boot counter and 16 random bytes. */
export interface Run {
  readonly boot: number;
  readonly instance: Uint8Array;
}

/** Capacity of the outbox, the queue of frames that the peer has not acknowledged yet. */
export interface SessionOptions {
  readonly frames: number;
  readonly bytes: number;
}

/** The result of processing a hello, the first frame that the peer sends on each stream. */
export interface HelloResult {
  /** Sequence numbers that the hello acknowledged. */
  readonly acked: readonly number[];
  /** Whether the peer restarted. If so, requests to its previous run will never get a response. */
  readonly restarted: boolean;
  /**
   * Evidence that two processes share the peer's identity, or that the peer's data directory was
   * rolled back.
   */
  readonly anomaly?: 'two-runs' | 'boot-not-higher';
}

interface OutboxEntry {
  readonly frame: DataFrame;
  readonly size: number;
}

/** How many runs of the peer to track. */
const MAX_RUNS = 4;

/** The delivery state for one peer, in both directions. */
export class DirectSession {
  readonly #self: Run;
  readonly #options: SessionOptions;
  #outbox: OutboxEntry[] = [];
  #bytes = 0;
  #nextSeq: number;
  /** How many outbox entries have been written to the current stream. */
  #written = 0;
  /** The highest sequence number ever sent. An acknowledgement above it is invalid. */
  #highest: number;
  /** The last sequence number delivered from each run of the peer, oldest run first. */
  readonly #delivered = new Map<string, number>();
  #peer: { readonly boot: number; readonly instance: Uint8Array } | undefined;

  /** @param lastUsed an upper bound on the sequence numbers of this run's earlier sessions. */
  constructor(self: Run, options: SessionOptions, lastUsed = 0) {
    this.#nextSeq = lastUsed + 1;
    this.#highest = lastUsed;
    this.#self = self;
    this.#options = options;
  }

  get lastUsed(): number {
    return this.#nextSeq - 1;
  }

  /** Number of unacknowledged frames. */
  get pending(): number {
    return this.#outbox.length;
  }

  /** Builds this node's hello, the first frame on every stream. */
  hello(): Hello {
    const peer = this.#peer;
    const got =
      peer === undefined
        ? null
        : { instance: peer.instance, seq: this.#delivered.get(toHex(peer.instance)) ?? 0 };
    return { kind: 'hello', v: 1, boot: this.#self.boot, instance: this.#self.instance, got };
  }

  /** Processes the peer's hello. */
  onHello(hello: Hello): HelloResult {
    const id = toHex(hello.instance);
    const previous = this.#peer;
    const known = this.#delivered.has(id);
    const same = previous !== undefined && toHex(previous.instance) === id;
    if (!known) this.#delivered.set(id, 0);
    if (!same) this.#peer = { boot: hello.boot, instance: hello.instance };
    for (const oldest of this.#delivered.keys()) {
      if (this.#delivered.size <= MAX_RUNS) break;
      if (oldest !== id) this.#delivered.delete(oldest);
    }
    const isForThisRun =
      hello.got !== null && toHex(hello.got.instance) === toHex(this.#self.instance);
    const acked = isForThisRun && hello.got !== null ? this.acknowledge(hello.got.seq) : [];
    if (previous === undefined || same) return { acked, restarted: false };
    if (known) return { acked, restarted: true, anomaly: 'two-runs' };
    if (hello.boot <= previous.boot) return { acked, restarted: true, anomaly: 'boot-not-higher' };
    return { acked, restarted: true };
  }

  /**
   * Adds a payload to the outbox.
   * @returns its sequence number, or undefined if the outbox is full.
   */
  enqueue(payload: Payload): number | undefined {
    const size = sizeOf(payload);
    if (this.#outbox.length >= this.#options.frames) return undefined;
    if (this.#bytes + size > this.#options.bytes) return undefined;
    const seq = this.#nextSeq++;
    this.#outbox.push({ frame: { ...payload, seq }, size });
    this.#bytes += size;
    return seq;
  }

  /**
   * Restarts transmission from the first unacknowledged frame, for a new stream.
   * @returns the number of frames that will be retransmitted.
   */
  rewind(): number {
    const count = this.#written;
    this.#written = 0;
    return count;
  }

  /** Returns the next frame to send and marks it as written, so the caller must write it. */
  next(): DataFrame | undefined {
    const entry = this.#outbox[this.#written];
    if (entry === undefined) return undefined;
    this.#written++;
    this.#highest = Math.max(this.#highest, entry.frame.seq);
    return entry.frame;
  }

  /**
   * Removes all frames up to `seq` from the outbox.
   * @returns their sequence numbers.
   * @throws BAD_MESSAGE if `seq` was never sent.
   */
  acknowledge(seq: number): readonly number[] {
    if (seq > this.#highest) {
      const last = this.#highest;
      throw new BzzzError(
        'BAD_MESSAGE',
        `received an acknowledgment for message ${seq}, but the last message sent was ${last}`,
      );
    }
    const acked: number[] = [];
    for (const { frame } of this.#outbox) {
      if (frame.seq > seq) break;
      acked.push(frame.seq);
    }
    for (const { size } of this.#outbox.splice(0, acked.length)) this.#bytes -= size;
    this.#written = Math.max(0, this.#written - acked.length);
    return acked;
  }

  /**
   * Abandons a frame.
   * @returns false if it was already acknowledged.
   */
  drop(seq: number): boolean {
    const at = this.#outbox.findIndex((entry) => entry.frame.seq === seq);
    const [removed] = at < 0 ? [] : this.#outbox.splice(at, 1);
    if (removed === undefined) return false;
    this.#bytes -= removed.size;
    if (at < this.#written) this.#written--;
    return true;
  }

  /** The boot counter in the peer's latest `hello`. */
  get peerBoot(): number | undefined {
    return this.#peer?.boot;
  }

  /** Whether a frame from this run of the peer has yet to be delivered. */
  isNew(instance: Uint8Array, seq: number): boolean {
    return seq > (this.#delivered.get(toHex(instance)) ?? 0);
  }

  /** Records that a frame was delivered. */
  delivered(instance: Uint8Array, seq: number): void {
    this.#delivered.set(toHex(instance), seq);
  }

  /** The sequence number to acknowledge to this run of the peer, or 0 if there is none. */
  received(instance: Uint8Array): number {
    return this.#delivered.get(toHex(instance)) ?? 0;
  }
}
