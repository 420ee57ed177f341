/**
 * The event loop for a pure state machine, such as the election or a signing session. It feeds the
 * machine one input at a time and performs the resulting effects in order. An effect starts only
 * after the previous one has finished. A machine can therefore write its state to disk in one
 * effect, and safely send a message that depends on that state in the next.
 * @module
 */

/** The result of one transition. */
export interface Step<S, E> {
  readonly state: S;
  readonly effects: readonly E[];
}

/** The default limit on queued inputs. */
const MAX_QUEUED = 1_024;

export interface RunnerDeps<S, I, E> {
  readonly step: (state: S, input: I) => Step<S, E>;
  /** Performs one effect. If it returns an input, that input is handled before any queued ones. */
  readonly perform: (effect: E) => I | undefined | Promise<I | undefined>;
  /** Called if the machine or an effect throws. By then the runner has been closed. */
  readonly onCrash: (error: unknown) => void;
}

/** Owns the state of one machine. */
export class MachineRunner<S, I extends object, E> {
  readonly #deps: RunnerDeps<S, I, E>;
  /** Priority inputs, which come from effects and from {@link feedFirst}. */
  readonly #urgent: I[] = [];
  readonly #queue: I[] = [];
  #state: S;
  #busy: boolean;
  #closed = false;
  #work: Promise<void> | undefined;
  #dropped = 0;

  /** @param held if true, inputs are queued until {@link begin} is called. */
  constructor(state: S, deps: RunnerDeps<S, I, E>, held = false) {
    this.#state = state;
    this.#deps = deps;
    this.#busy = held;
  }

  get state(): S {
    return this.#state;
  }

  protected get closed(): boolean {
    return this.#closed;
  }

  /**
   * The number of inputs that were dropped because the queue was full (invariant P3 in
   * src/INVARIANTS.md).
   */
  get dropped(): number {
    return this.#dropped;
  }

  /** The inputs that wait in the queue, oldest first. */
  get queued(): readonly I[] {
    return this.#queue;
  }

  /** The number of queued inputs. */
  get waiting(): number {
    return this.#queue.length;
  }

  /** Starts from a step that was computed elsewhere, such as a state restored from disk. */
  begin({ state, effects }: Step<S, E>): void {
    this.#state = state;
    this.#run(() => effects);
    this.drain();
  }

  /**
   * Queues an input, and handles it immediately if the runner is idle.
   * @returns false if it was dropped.
   */
  feed(input: I, limit: number = MAX_QUEUED): boolean {
    if (this.#closed) return false;
    if (this.#queue.length >= limit) {
      this.#dropped++;
      return false;
    }
    this.#queue.push(input);
    this.drain();
    return true;
  }

  /** Handles an input before all queued ones. */
  feedFirst(input: I): void {
    if (this.#closed) return;
    this.#urgent.unshift(input);
    this.drain();
  }

  protected next(): I | undefined {
    return this.#urgent.shift() ?? this.#queue.shift();
  }

  /** A hook for subclasses. Called when the queue is empty or an asynchronous effect is pending. */
  protected paused(): void {}

  /** Handles inputs until {@link next} returns none or an effect has to be awaited. */
  protected drain(): void {
    // If all effects are synchronous, a complete exchange runs without leaving this loop.
    while (!this.#busy && !this.#closed) {
      const input = this.next();
      if (input === undefined) break;
      this.#run(() => {
        const { state, effects } = this.#deps.step(this.#state, input);
        this.#state = state;
        return effects;
      });
    }
    if (!this.#closed) this.paused();
  }

  /** Drops all queued inputs. Resolves when the current effect has finished. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#queue.length = 0;
    this.#urgent.length = 0;
    await this.#work;
  }

  protected crash(error: unknown): void {
    // Ignore failures of effects that were still running when the runner was closed.
    if (this.#closed) return;
    this.#work = undefined;
    void this.close();
    this.#deps.onCrash(error);
  }

  #run(step: () => readonly E[]): void {
    this.#busy = true;
    try {
      const work = this.#perform(step(), 0);
      if (work === undefined) {
        this.#busy = false;
        return;
      }
      this.#work = work.then(
        () => this.#resume(),
        (error) => this.crash(error),
      );
    } catch (error) {
      this.crash(error);
    }
  }

  #resume(): void {
    this.#work = undefined;
    this.#busy = false;
    this.drain();
  }

  /** @returns undefined if all effects completed synchronously. */
  #perform(effects: readonly E[], from: number): Promise<void> | undefined {
    for (let i = from; i < effects.length && !this.#closed; i++) {
      const done = this.#deps.perform(effects[i] as E);
      if (done instanceof Promise) {
        return done.then((input) => {
          this.#follow(input);
          return this.#perform(effects, i + 1);
        });
      }
      this.#follow(done);
    }
    return undefined;
  }

  #follow(input: I | undefined): void {
    if (input !== undefined && !this.#closed) this.#urgent.push(input);
  }
}
