/**
 * Decides when a request begins that has this host, and mostly others too, work for it. A host that
 * has more of them than it can do would otherwise work on all at once, and finish none before its
 * client gives up.
 *
 * | event loop | requests in work | the request                                  |
 * | ---------- | ---------------- | -------------------------------------------- |
 * | quick      | any number       | begins                                       |
 * | slow       | none             | begins                                       |
 * | slow       | `PARALLEL`       | waits in line, and is refused after a while  |
 *
 * The newest in line comes first, because the client of the oldest is the next to give up. What a
 * client asked that is gone never begins.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';

export interface TurnsDeps {
  readonly clock: Clock;
  /** Resolves in the next turn of the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** Requests in work while the event loop is slow. */
export const PARALLEL = 1;
/** The event loop is slow if it takes longer for `TURNS`. */
const SLOW_MS = 100;
/** So many turns after a request was read, it is known whether its client is still there. */
const TURNS = 3;
/** A request that takes longer, mostly because it waits for people or hosts, no longer counts. */
const WORK_MS = 5_000;
/** The longest wait in line. */
export const LONGEST_MS = 20_000;
const LOOK_EVERY_MS = 20;

/** See the head of this file. */
export class Turns {
  readonly #deps: TurnsDeps;
  /** What begins each request in line, the oldest first. */
  readonly #line = new Set<() => void>();
  #inWork = 0;
  #isCalling = false;

  constructor(deps: TurnsDeps) {
    this.#deps = deps;
  }

  /** Runs `work` in its turn. @throws INTERRUPTED if the client left before; BUSY. */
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

  /** Resolves when the request is in work. */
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

  /** Calls in one request after the other until none is in line. */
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
