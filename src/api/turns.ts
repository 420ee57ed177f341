/**
 * Load shedding. While the event loop lags, expensive requests run one at a time. Without this, an
 * overloaded host would work on all requests at once and finish none before its client times out.
 *
 * | event loop | running requests | a new request                      |
 * | ---------- | ---------------- | ---------------------------------- |
 * | fast       | any number       | starts                             |
 * | lagging    | none             | starts                             |
 * | lagging    | one or more      | is queued, and fails after 20 s    |
 *
 * The queue is LIFO, because the client of the oldest request is the next to time out. A request
 * whose client has disconnected never starts.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';

export interface TurnsDeps {
  readonly clock: Clock;
  /** Resolves in the next iteration of the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** The concurrency limit while the event loop lags. */
export const PARALLEL = 1;
/** The event loop lags if `PROBE_TURNS` iterations take longer than this. */
const SLOW_MS = 100;
/** After this many iterations, a disconnect that followed the request has been noticed. */
const TURNS = 3;
/** A request that runs longer stops counting, since it is probably waiting for people or peers. */
const WORK_MS = 5_000;
export const LONGEST_MS = 20_000;
const LOOK_EVERY_MS = 20;

export class Turns {
  readonly #deps: TurnsDeps;
  /** The functions that start the queued requests, oldest first. */
  readonly #line = new Set<() => void>();
  #inWork = 0;
  #isCalling = false;

  constructor(deps: TurnsDeps) {
    this.#deps = deps;
  }

  /**
   * Runs `work` once it is admitted.
   * @throws the signal's reason if it aborts first; BUSY.
   */
  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const isSlow = await this.#isSlow();
    signal.throwIfAborted();
    if (isSlow && this.#inWork >= PARALLEL) await this.#wait(signal);
    else this.#inWork++;
    let isOver = false;
    const end = (): void => {
      if (!isOver) this.#inWork--;
      isOver = true;
    };
    const forget = this.#deps.clock.after(WORK_MS, end);
    try {
      return await work();
    } finally {
      forget();
      end();
    }
  }

  async #isSlow(): Promise<boolean> {
    const { clock, nextTurn } = this.#deps;
    const began = clock.now();
    for (let turn = 0; turn < TURNS; turn++) await nextTurn();
    return clock.now() - began > SLOW_MS;
  }

  /** Resolves when the request has been admitted and counted as running. */
  async #wait(signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const begin = (): void => {
      this.#inWork++;
      resolve();
    };
    const gone = (): void => reject(signal.reason);
    const giveUp = this.#deps.clock.after(LONGEST_MS, () => reject(busy(this.#line.size)));
    signal.addEventListener('abort', gone, { once: true });
    this.#line.add(begin);
    if (!this.#isCalling) void this.#call();
    try {
      await promise;
    } finally {
      this.#line.delete(begin);
      giveUp();
      signal.removeEventListener('abort', gone);
    }
  }

  /** Starts queued requests one after another until the queue is empty. */
  async #call(): Promise<void> {
    this.#isCalling = true;
    while (this.#line.size > 0) {
      const isFull = (await this.#isSlow()) && this.#inWork >= PARALLEL;
      const newest = [...this.#line].at(-1);
      if (isFull) await pause(this.#deps.clock, LOOK_EVERY_MS);
      else if (newest !== undefined) {
        this.#line.delete(newest);
        newest();
      }
    }
    this.#isCalling = false;
  }
}

const busy = (waiting: number): BzzzError =>
  new BzzzError('BUSY', 'this host has more to do than it can', {
    hint: 'ask another host, or try again in a moment',
    details: { waiting },
  });
