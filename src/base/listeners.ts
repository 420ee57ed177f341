/**
 * A list of event listeners. If one of them throws, the others are called all the same.
 * @module
 */
import { REPORT_IT } from './advice.ts';
import type { Cancel, Logger } from './ports.ts';

/** Calls back in the order of `add`. */
export class Listeners<T> {
  readonly #log: Logger;
  readonly #all = new Set<(event: T) => void>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** @returns a function that removes the listener. */
  add(listener: (event: T) => void): Cancel {
    const own = (event: T): void => listener(event);
    this.#all.add(own);
    return () => void this.#all.delete(own);
  }

  emit(event: T): void {
    for (const listener of [...this.#all]) {
      try {
        listener(event);
      } catch (err) {
        this.#log.error({ err, hint: REPORT_IT }, 'the daemon could not take note of a new record');
      }
    }
  }
}
