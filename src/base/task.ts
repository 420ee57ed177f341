/**
 * Background work on the injected clock: a loop that can be stopped and woken ({@link Task}), a
 * resettable timeout ({@link Timer}) and an interval ({@link every}).
 * @module
 */
import { pause, Wakeup } from './pause.ts';
import type { Cancel, Clock } from './ports.ts';

/** Controls one run of a {@link Task}. */
export interface TaskContext {
  /** Aborts when the task is stopped. */
  readonly signal: AbortSignal;
  /** Waits for `ms`. @returns false if the task was stopped, so that it can be a loop condition. */
  sleep(ms: number): Promise<boolean>;
  /**
   * Like `sleep`, but also ends on {@link Task.wake}. A wake-up that arrives while the task is busy
   * ends the next wait at once. Without `ms`, there is no timeout.
   */
  wait(ms?: number): Promise<boolean>;
}

/**
 * An asynchronous function that runs in the background between `start` and `stop`.
 *
 * @example
 * const task = new Task(clock, async ({ sleep }) => {
 *   while (await sleep(1_000)) await flush();
 * });
 */
export class Task {
  readonly #clock: Clock;
  readonly #body: (context: TaskContext) => Promise<void>;
  #controller: AbortController | undefined;
  #finished: Promise<unknown> = Promise.resolve();
  #wakeup: Wakeup | undefined;

  /** @param body must handle its own errors. If it rejects, the rejection is unhandled. */
  constructor(clock: Clock, body: (context: TaskContext) => Promise<void>) {
    this.#clock = clock;
    this.#body = body;
  }

  /** Runs the body synchronously up to its first `await`. Does nothing if already started. */
  start(): void {
    if (this.#controller !== undefined) return;
    this.#controller = new AbortController();
    const { signal } = this.#controller;
    const wakeup = new Wakeup(signal);
    this.#wakeup = wakeup;
    const sleep = async (ms: number): Promise<boolean> => {
      await pause(this.#clock, ms, signal);
      return !signal.aborted;
    };
    const wait = async (ms = Number.POSITIVE_INFINITY): Promise<boolean> => {
      await pause(this.#clock, ms, wakeup.signal);
      wakeup.reset();
      return !signal.aborted;
    };
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#finished = this.#finished.then(() => promise);
    void this.#body({ signal, sleep, wait }).finally(resolve);
  }

  /** Ends the current or next `wait`. Does nothing while the task is stopped. */
  wake(): void {
    this.#wakeup?.wake();
  }

  /** Aborts the signal, and resolves when the body has returned. The task can be started again. */
  async stop(): Promise<void> {
    this.#controller?.abort();
    this.#controller = undefined;
    await this.#finished;
  }
}

/** A timeout that can be reset. At most one callback is pending. */
export class Timer {
  readonly #clock: Clock;
  #cancel: Cancel | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isPending(): boolean {
    return this.#cancel !== undefined;
  }

  /** Calls `callback` after `ms`. Replaces the pending callback, if there is one. */
  set(ms: number, callback: () => void): void {
    this.clear();
    this.#cancel = this.#clock.after(ms, () => {
      this.#cancel = undefined;
      callback();
    });
  }

  clear(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}

/** Calls `callback` every `ms`, the first time after `ms`. The callback may cancel the interval. */
export function every(clock: Clock, ms: number, callback: () => void): Cancel {
  let cancel = clock.after(ms, function tick() {
    cancel = clock.after(ms, tick);
    callback();
  });
  return () => cancel();
}
