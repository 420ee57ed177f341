/**
 * Batches the results that go to holders which took no part in their sessions. While this host has
 * other sessions running, those results wait briefly and then leave together, so that they share
 * one write to the socket and one disk commit on the receiver.
 *
 * Results wait only if the key's threshold is a majority of its holders. Any threshold of the
 * holders then includes a signer, which gets the result at once (invariant S6 in
 * docs/reference/invariants.md).
 * @module
 */
import type { Clock } from '../../../base/ports.ts';
import { Timer } from '../../../base/task.ts';

/** The longest delay of a result. */
export const RESULT_BATCH_MS = 50;

export class ResultBatches {
  readonly #isBusy: () => boolean;
  readonly #timer: Timer;
  readonly #waiting: (() => void)[] = [];

  /** @param isBusy returns true while sessions are running. */
  constructor(clock: Clock, isBusy: () => boolean) {
    this.#timer = new Timer(clock);
    this.#isBusy = isBusy;
  }

  get timers(): number {
    return Number(this.#timer.isPending);
  }

  /** Calls `send` with the next batch, which leaves at once unless this host is busy. */
  add(send: () => void): void {
    this.#waiting.push(send);
    if (!this.#isBusy()) this.flush();
    else if (!this.#timer.isPending) this.#timer.set(RESULT_BATCH_MS, () => this.flush());
  }

  flush(): void {
    this.#timer.clear();
    for (const send of this.#waiting.splice(0)) send();
  }

  close(): void {
    this.#timer.clear();
    this.#waiting.length = 0;
  }
}
