/**
 * Batches the results that go to holders which took no part in their sessions. The first result
 * leaves at once. Those that follow it closely wait briefly and then leave together, so that they
 * share one write to the socket and one disk commit on the receiver.
 *
 * Results wait only if the key's threshold is a majority of its holders. Any threshold of the
 * holders then includes a signer, which gets the result at once (invariant S6 in
 * src/INVARIANTS.md).
 * @module
 */
import type { Clock } from '../../../base/ports.ts';
import { Timer } from '../../../base/task.ts';

/** The shortest time between two batches, and therefore the longest delay of a result. */
export const RESULT_BATCH_MS = 50;

export class ResultBatches {
  readonly #clock: Clock;
  readonly #timer: Timer;
  readonly #waiting: (() => void)[] = [];
  #sentAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#timer = new Timer(clock);
  }

  get timers(): number {
    return Number(this.#timer.isPending);
  }

  /** Calls `send` with the next batch. */
  add(send: () => void): void {
    this.#waiting.push(send);
    const waitMs = this.#sentAt + RESULT_BATCH_MS - this.#clock.now();
    if (waitMs <= 0) this.flush();
    else if (!this.#timer.isPending) this.#timer.set(waitMs, () => this.flush());
  }

  flush(): void {
    this.#timer.clear();
    this.#sentAt = this.#clock.now();
    for (const send of this.#waiting.splice(0)) send();
  }

  close(): void {
    this.#timer.clear();
    this.#waiting.length = 0;
  }
}
