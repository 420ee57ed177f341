/**
 * The delivery protocol of a channel: each message reaches its handler exactly once, although
 * streams break and are replaced. Pure; `channel.ts` does the I/O.
 *
 * - The sender numbers its frames consecutively and keeps them until they are acknowledged. On a
 *   new stream it first repeats all unacknowledged frames, in order.
 * - The receiver remembers the highest number delivered from each run of the sender. A frame is new
 *   if its number is higher. That suffices, because numbers rise on every stream. A gap is a frame
 *   that its sender gave up. Acknowledgements are cumulative.
 *
 * If the receiver restarts, its new process may get a message that the old one has handled already.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { DataFrame, Hello, Payload } from './wire.ts';
import { sizeOf } from './wire.ts';

/** One run of a daemon: the durable boot counter and 16 random bytes. */
export interface Run {
  readonly boot: number;
  readonly instance: Uint8Array;
}

/** Limits of the outbox. */
export interface SessionOptions {
  readonly frames: number;
  readonly bytes: number;
}

/** The result of a peer's hello. */
export interface Greeted {
  /** Numbers of frames that it acknowledges. */
  readonly acked: readonly number[];
  /** Whether the peer restarted: its former run will answer no request any more. */
  readonly restarted: boolean;
  /** A sign that two processes, or an old copy of the data directory, use the peer's identity. */
  readonly anomaly?: 'two-runs' | 'boot-not-higher';
}

interface Waiting {
  readonly frame: DataFrame;
  readonly size: number;
}

/** Runs of the peer whose last number is remembered. */
const RUNS = 4;

/** The state of the protocol towards one peer. */
export class DirectSession {
  readonly #self: Run;
  readonly #options: SessionOptions;
  #outbox: Waiting[] = [];
  #bytes = 0;
  #nextSeq = 1;
  /** Number of entries of the outbox that were written to the current stream. */
  #written = 0;
  /** Highest number ever written to a stream; a higher acknowledgement is false. */
  #highest = 0;
  /** Last number delivered from each run of the peer, oldest run first. */
  readonly #delivered = new Map<string, number>();
  #peer: { readonly boot: number; readonly instance: Uint8Array } | undefined;

  constructor(self: Run, options: SessionOptions) {
    this.#self = self;
    this.#options = options;
  }

  /** Number of unacknowledged frames. */
  get pending(): number {
    return this.#outbox.length;
  }

  /** This node's hello, the first frame on every stream. */
  greeting(): Hello {
    const peer = this.#peer;
    const got =
      peer === undefined
        ? null
        : { instance: peer.instance, seq: this.#delivered.get(toHex(peer.instance)) ?? 0 };
    return { kind: 'hello', v: 1, boot: this.#self.boot, instance: this.#self.instance, got };
  }

  /** Takes the peer's hello. */
  greeted(hello: Hello): Greeted {
    const id = toHex(hello.instance);
    const former = this.#peer;
    const known = this.#delivered.has(id);
    const same = former !== undefined && toHex(former.instance) === id;
    if (!known) this.#delivered.set(id, 0);
    if (!same) this.#peer = { boot: hello.boot, instance: hello.instance };
    for (const oldest of this.#delivered.keys()) {
      if (this.#delivered.size <= RUNS) break;
      if (oldest !== id) this.#delivered.delete(oldest);
    }
    const mine = hello.got !== null && toHex(hello.got.instance) === toHex(this.#self.instance);
    const acked = mine && hello.got !== null ? this.acknowledge(hello.got.seq) : [];
    if (former === undefined || same) return { acked, restarted: false };
    if (known) return { acked, restarted: true, anomaly: 'two-runs' };
    if (hello.boot <= former.boot) return { acked, restarted: true, anomaly: 'boot-not-higher' };
    return { acked, restarted: true };
  }

  /** @returns the number, or undefined when the outbox is full. */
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
   * Starts again for a new current stream.
   * @returns the number of frames that will be repeated.
   */
  rewind(): number {
    const again = this.#written;
    this.#written = 0;
    return again;
  }

  /** @returns the next frame for the current stream, if there is one; the caller must write it. */
  next(): DataFrame | undefined {
    const entry = this.#outbox[this.#written];
    if (entry === undefined) return undefined;
    this.#written++;
    this.#highest = Math.max(this.#highest, entry.frame.seq);
    return entry.frame;
  }

  /**
   * Removes all frames up to `seq` from the outbox.
   * @returns their numbers.
   * @throws BAD_MESSAGE for a number that was never sent.
   */
  acknowledge(seq: number): readonly number[] {
    if (seq > this.#highest) {
      const last = this.#highest;
      throw new BzzzError('BAD_MESSAGE', `message ${seq} was confirmed, and ${last} is the last`);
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

  /** Gives up a frame. @returns false when it was acknowledged already. */
  drop(seq: number): boolean {
    const at = this.#outbox.findIndex((entry) => entry.frame.seq === seq);
    const [gone] = at < 0 ? [] : this.#outbox.splice(at, 1);
    if (gone === undefined) return false;
    this.#bytes -= gone.size;
    if (at < this.#written) this.#written--;
    return true;
  }

  /** Whether a frame of this run of the peer was not delivered yet. */
  isNew(instance: Uint8Array, seq: number): boolean {
    return seq > (this.#delivered.get(toHex(instance)) ?? 0);
  }

  /** Notes that a frame was delivered. */
  delivered(instance: Uint8Array, seq: number): void {
    this.#delivered.set(toHex(instance), seq);
  }

  /** The number to acknowledge to this run of the peer; 0 for none. */
  received(instance: Uint8Array): number {
    return this.#delivered.get(toHex(instance)) ?? 0;
  }
}
