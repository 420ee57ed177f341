/**
 * An observable value holding the leader that this node currently knows. The election service sets
 * the value. Other code subscribes to changes or waits for a condition.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import type { Leadership } from './machine/types.ts';

type Predicate = (leadership: Leadership | undefined) => boolean;
type Listener = (leadership: Leadership | undefined) => void;

/** Listeners are called in the order in which they were added. */
export class LeaderWatch {
  readonly #clock: Clock;
  readonly #listeners = new Set<Listener>();
  readonly #waits = new Set<(result: boolean) => void>();
  readonly #onListenerError: (error: unknown) => void;
  #current: Leadership | undefined;
  #lostAt: number;
  #ended: BzzzError | undefined;

  /** @param onListenerError called when a listener throws. */
  constructor(clock: Clock, onListenerError: (error: unknown) => void) {
    this.#clock = clock;
    this.#onListenerError = onListenerError;
    this.#lostAt = clock.now();
  }

  get current(): Leadership | undefined {
    return this.#current;
  }

  /** Time since the leader was lost in ms, or 0 while there is one. */
  get lostMs(): number {
    return this.#current === undefined ? this.#clock.now() - this.#lostAt : 0;
  }

  /**
   * The reason why this node stopped taking part in elections, or undefined while it is running.
   */
  get ended(): BzzzError | undefined {
    return this.#ended;
  }

  /** Resolves all waits with false. Listeners are not called until {@link resume}. */
  end(reason: BzzzError): void {
    this.#ended ??= reason;
    this.#update(undefined);
    for (const end of [...this.#waits]) end(false);
  }

  resume(): void {
    this.#ended = undefined;
  }

  set(leadership: Leadership | undefined): void {
    if (this.#ended !== undefined) return;
    this.#update(leadership);
    for (const listener of [...this.#listeners]) {
      try {
        listener(this.#current);
      } catch (error) {
        this.#onListenerError(error);
      }
    }
  }

  onChange(listener: Listener): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Settles like `request`, unless this node learns of another leader or term first. A silent
   * leader would otherwise hold the request until its timeout.
   * @throws LEADERSHIP_LOST, in which case the request may have taken effect.
   */
  unlessReplaced<T>(request: Promise<T>): Promise<T> {
    const before = this.#current;
    return new Promise((resolve, reject) => {
      const unsubscribe = this.onChange((now) => {
        if (now === undefined || (now.term === before?.term && now.leader === before.leader))
          return;
        unsubscribe();
        reject(new BzzzError('LEADERSHIP_LOST', 'the leader changed before it responded'));
      });
      request.then(resolve, reject).finally(unsubscribe);
    });
  }

  /** Resolves to true as soon as `predicate` holds, or to false after `ms` or {@link end}. */
  until(predicate: Predicate, ms: number): Promise<boolean> {
    return this.wait(predicate, ms).result;
  }

  /** Like {@link until}, but cancellable. After `cancel`, the promise never settles. */
  wait(predicate: Predicate, ms: number): { readonly result: Promise<boolean>; cancel(): void } {
    const already = predicate(this.#current);
    if (already || this.#ended !== undefined) {
      return { result: Promise.resolve(already), cancel: () => undefined };
    }
    const { promise: result, resolve } = Promise.withResolvers<boolean>();
    const cancel = (): void => {
      this.#waits.delete(end);
      unsubscribe();
      stop();
    };
    const end = (value: boolean): void => {
      cancel();
      resolve(value);
    };
    const unsubscribe = this.onChange((leadership) => {
      if (predicate(leadership)) end(true);
    });
    this.#waits.add(end);
    const stop = this.#clock.after(Math.max(0, ms), () => end(false));
    return { result, cancel };
  }

  #update(leadership: Leadership | undefined): void {
    if (this.#current !== undefined && leadership === undefined) this.#lostAt = this.#clock.now();
    this.#current = leadership;
  }
}
