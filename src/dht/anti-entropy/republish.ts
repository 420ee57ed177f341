/**
 * Regularly goes over all records and completes their copies, at the times that republish-core.ts
 * decides on.
 * @module
 */
import type { Cancel, Clock, Logger, Random } from '../../base/ports.ts';
import {
  REPUBLISH_START,
  type RepublishEvent,
  type RepublishState,
  type RepublishTiming,
  republishStep,
} from './republish-core.ts';

export interface RepublisherDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /**
   * Completes the copies of the records in one slice.
   * @returns the position of the next slice; undefined after the last one.
   */
  runBatch(from: string, signal: AbortSignal): Promise<string | undefined>;
}

/** Works between `start` and `stop`. */
export class Republisher {
  readonly #timing: RepublishTiming;
  readonly #deps: RepublisherDeps;
  #state: RepublishState = REPUBLISH_START;
  #cancel: Cancel | undefined;
  #stop = new AbortController();
  #slicing: Promise<void> = Promise.resolve();

  constructor(timing: RepublishTiming, deps: RepublisherDeps) {
    this.#timing = timing;
    this.#deps = deps;
  }

  start(): void {
    this.#stop = new AbortController();
    this.#state = REPUBLISH_START;
    this.#step({ type: 'start' });
  }

  /** Soon begins a pass, because members were added or records may lack copies. */
  passSoon(): void {
    this.#step({ type: 'grown' });
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#cancel?.();
    await this.#slicing;
  }

  #step(event: RepublishEvent): void {
    if (this.#stop.signal.aborted) return;
    const jitter = chanceOf(this.#deps.random);
    const { state, effects } = republishStep(this.#timing, this.#state, event, jitter);
    this.#state = state;
    for (const effect of effects) {
      if (effect.type === 'slice') this.#slicing = this.#runBatch(effect.from);
      else {
        this.#cancel?.();
        this.#cancel = this.#deps.clock.after(effect.ms, () => this.#step({ type: 'timer' }));
      }
    }
  }

  async #runBatch(from: string): Promise<void> {
    let next: string | undefined;
    try {
      next = await this.#deps.runBatch(from, this.#stop.signal);
    } catch (err) {
      // This ends the pass. The next one begins after the interval.
      this.#deps.log.warn(
        { err },
        'not all records of this host were published again; the next round tries anew',
      );
    }
    this.#step({ type: 'sliced', next });
  }
}

/** A random number from 0 to 1 in steps of 1/65,535. */
export function chanceOf(random: Random): number {
  const [high = 0, low = 0] = random.bytes(2);
  return (high * 256 + low) / 65_535;
}
