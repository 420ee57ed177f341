/**
 * A cancellable sleep on the injected clock, and a reusable signal that ends it ({@link Wakeup}).
 * @module
 */
import type { Clock } from './ports.ts';

const NEVER = new AbortController().signal;
/** Without a reason, `abort` creates an exception with a stack trace, which is slow. */
const WOKEN = 'woken';

/** Resolves after `ms`, which may be infinite, or as soon as the signal aborts. Never rejects. */
export function pause(clock: Clock, ms: number, signal: AbortSignal = NEVER): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const done = (): void => {
      cancel?.();
      signal.removeEventListener('abort', done);
      resolve();
    };
    const cancel = ms === Number.POSITIVE_INFINITY ? undefined : clock.after(ms, done);
    signal.addEventListener('abort', done, { once: true });
  });
}

/** Waits for `work`, or rejects with the signal's reason if that aborts first. */
export function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort, { once: true });
    const end = (): void => signal.removeEventListener('abort', abort);
    work.then(resolve, reject).finally(end);
  });
}

/**
 * A manual-reset event that ends a loop's sleep early. A wake-up lasts until the next `reset`, so
 * one that arrives while the loop is busy is not lost.
 *
 * @example
 * await pause(clock, 60_000, wakeup.signal);
 * wakeup.reset();
 */
export class Wakeup {
  readonly #stop: AbortSignal | undefined;
  #controller = new AbortController();

  /**
   * @param stop when it aborts, it causes a wake-up that cannot be reset. It keeps a listener until
   * then, so it must not outlive the loop.
   */
  constructor(stop?: AbortSignal) {
    this.#stop = stop;
    stop?.addEventListener('abort', () => this.wake(), { once: true });
  }

  /** Aborts on a wake-up. Read it again after each `reset`. */
  get signal(): AbortSignal {
    return this.#stop?.aborted === true ? this.#stop : this.#controller.signal;
  }

  wake(): void {
    this.#controller.abort(WOKEN);
  }

  reset(): void {
    if (this.#controller.signal.aborted) this.#controller = new AbortController();
  }
}
