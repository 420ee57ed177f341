/**
 * A discrete-event scheduler in virtual time. Events run in time order, and ties run in the order
 * in which they were scheduled, so runs are deterministic.
 */
import type { Cancel } from '../../src/base/ports.ts';
import { Violation } from './violation.ts';

interface Item {
  readonly at: number;
  readonly callback: () => void;
}

export class VirtualTime {
  /** In ms. */
  now = 0;
  /** Number of events run so far. */
  events = 0;
  /** Sorted so that the next event is last. */
  readonly #queue: Item[] = [];
  readonly #limit: number;

  /** @param limit a run with more events than this is reported as a livelock. */
  constructor(limit = Number.POSITIVE_INFINITY) {
    this.#limit = limit;
  }

  /** Schedules a callback to run `ms` from now. */
  at(ms: number, callback: () => void): Cancel {
    const queue = this.#queue;
    const item = { at: this.now + Math.max(0, ms), callback };
    let [from, to] = [0, queue.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((queue[middle] as Item).at > item.at) from = middle + 1;
      else to = middle;
    }
    queue.splice(from, 0, item);
    return () => {
      const index = queue.indexOf(item);
      if (index >= 0) queue.splice(index, 1);
    };
  }

  /** Runs the next event. If none is due by `until`, advances to that time and returns false. */
  step(until: number): boolean {
    const next = this.#queue.at(-1);
    if (next === undefined || next.at > until) {
      this.now = until;
      return false;
    }
    this.#queue.pop();
    this.now = Math.max(this.now, next.at);
    if (this.events++ === this.#limit) throw new Violation('LOOP', `livelock after ${this.now} ms`);
    next.callback();
    return true;
  }

  /**
   * Advances by `ms`, or until `done` returns true. `done` is checked after every event.
   * @param ms defaults to ten minutes, by which time every session has ended.
   */
  run(ms = 600_000, done: () => boolean = () => false): boolean {
    const until = this.now + ms;
    while (this.step(until)) if (done()) return true;
    return done();
  }
}

/** The named timers of one state machine. Setting a timer replaces any with the same name. */
export class Timers {
  readonly #time: VirtualTime;
  readonly #running = new Map<string, Cancel>();

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  get size(): number {
    return this.#running.size;
  }

  set(name: string, ms: number, fire: () => void): void {
    this.clear(name);
    const cancel = this.#time.at(ms, () => {
      this.#running.delete(name);
      fire();
    });
    this.#running.set(name, cancel);
  }

  stop(): void {
    for (const name of [...this.#running.keys()]) this.clear(name);
  }

  clear(name: string): void {
    this.#running.get(name)?.();
    this.#running.delete(name);
  }
}
