/**
 * A sliding window for the pushes to one peer. On a slow link, a burst of writes waits here instead
 * of in the socket, where it would delay heartbeats and use up its own timeouts.
 * @module
 */
import type { Clock } from '../../../base/ports.ts';
import { targetMs } from './page-sizes.ts';

const MIN_BYTES = 32_768;
const INITIAL_BYTES = 163_840;
/** Also the limit of the queue. The peer pulls versions that were dropped. */
const MAX_BYTES = 4 * 1_048_576;
/** After this long without a push, the link may have changed. */
const IDLE_MS = 5_000;

interface Sized {
  readonly bytes: number;
}

interface Batch<T> {
  readonly unsent: T[];
  readonly send: (items: readonly T[]) => Promise<void>;
  readonly requests: Promise<void>[];
  readonly finish: () => void;
}

export class PushQueue<T extends Sized> {
  readonly #clock: Clock;
  readonly #roundTrip: () => number | null;
  readonly #batches: Batch<T>[] = [];
  #window = INITIAL_BYTES;
  #queued = 0;
  #inFlight = 0;
  #answeredAt = 0;
  /** The round-trip time of the idle link. */
  #rttMs: number | null = null;

  constructor(clock: Clock, roundTrip: () => number | null) {
    this.#clock = clock;
    this.#roundTrip = roundTrip;
  }

  /** Passes `items` to `send`, in parts if necessary. Resolves when all are answered or dropped. */
  async add(items: readonly T[], send: Batch<T>['send']): Promise<void> {
    if (this.#queued > MAX_BYTES) return;
    if (this.#inFlight === 0 && this.#clock.now() - this.#answeredAt > IDLE_MS) {
      this.#window = Math.min(this.#window, INITIAL_BYTES);
      this.#rttMs = null;
    }
    this.#rttMs ??= this.#roundTrip();
    for (const { bytes } of items) this.#queued += bytes;
    await new Promise((resolve) => {
      const requests: Promise<void>[] = [];
      const finish = (): void => resolve(Promise.all(requests));
      this.#batches.push({ unsent: [...items], send, requests, finish });
      this.#drain();
    });
  }

  /** Drops the queue, so that writes do not wait for one timeout after another. */
  clear(): void {
    this.#queued = 0;
    for (const { finish } of this.#batches.splice(0)) finish();
  }

  #drain(): void {
    for (let batch = this.#batches[0]; batch !== undefined; batch = this.#batches[0]) {
      let count = 0;
      let bytes = 0;
      for (const item of batch.unsent) {
        const ahead = this.#inFlight + bytes;
        if (ahead > 0 && ahead + item.bytes > this.#window) break;
        count++;
        bytes += item.bytes;
      }
      if (count === 0) return;
      batch.requests.push(this.#track(batch.send(batch.unsent.splice(0, count)), bytes));
      if (batch.unsent.length === 0) this.#batches.shift()?.finish();
    }
  }

  async #track(request: Promise<void>, bytes: number): Promise<void> {
    const sentAt = this.#clock.now();
    this.#queued -= bytes;
    this.#inFlight += bytes;
    const delivered = this.#inFlight;
    try {
      await request;
    } finally {
      this.#answeredAt = this.#clock.now();
      const scale = Math.min(2, targetMs(this.#rttMs) / (this.#answeredAt - sentAt));
      const least = scale < 1 ? MIN_BYTES : this.#window;
      this.#window = Math.min(MAX_BYTES, Math.max(least, delivered * scale));
      this.#inFlight -= bytes;
      this.#drain();
    }
  }
}
