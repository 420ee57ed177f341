/**
 * The link model that the simulators share. It tracks which directions are partitioned and which
 * streams are open, and uses a seeded generator to decide whether a message is lost, duplicated or
 * delayed. Each simulator defines its own messages and their delivery.
 */
import type { Rng } from './random.ts';

/** Network conditions. Probabilities are from 0 to 1, and times are in ms. */
export interface NetworkConditions {
  readonly drop: number;
  readonly duplicate: number;
  /** Mean one-way delay. */
  readonly delay: number;
  /** Fraction of messages that take up to `straggleMs`. */
  readonly straggle: number;
  readonly straggleMs: number;
}

/** The parts of a simulation that the link model needs. */
export interface LinkContext {
  readonly rng: Rng;
  readonly plan: NetworkConditions;
  /** If true, no message is lost, duplicated or delayed unusually. */
  readonly peaceful: boolean;
}

export class LinkModel<Host> {
  /** Extra loss probability during a fault. */
  loss = 0;
  readonly #context: LinkContext;
  readonly #longestMs: number;
  readonly #cut = new Pairs<Host>();
  readonly #open = new Pairs<Host>();

  /** @param longestMs the maximum delay of a message that is not a straggler. */
  constructor(context: LinkContext, longestMs = 40) {
    this.#context = context;
    this.#longestMs = longestMs;
  }

  isCut(from: Host, to: Host): boolean {
    return this.#cut.has(from, to);
  }

  setCut(from: Host, to: Host, cut: boolean): void {
    this.#cut.set(from, to, cut);
  }

  isOpen(a: Host, b: Host): boolean {
    return this.#open.has(a, b);
  }

  setOpen(a: Host, b: Host, open: boolean): void {
    this.#open.set(a, b, open);
    this.#open.set(b, a, open);
  }

  /** Whether both directions work. */
  passes(a: Host, b: Host): boolean {
    return !this.isCut(a, b) && !this.isCut(b, a);
  }

  loses(): boolean {
    const { plan, rng, peaceful } = this.#context;
    return !peaceful && rng.chance(plan.drop + this.loss);
  }

  doubles(): boolean {
    const { plan, rng, peaceful } = this.#context;
    return !peaceful && rng.chance(plan.duplicate);
  }

  /** Returns a random delay for one message. */
  delay(): number {
    const { plan, rng, peaceful } = this.#context;
    if (!peaceful && rng.chance(plan.straggle)) return rng.between(0, plan.straggleMs);
    return 0.05 + Math.min(rng.exponential(plan.delay), this.#longestMs);
  }

  /** Returns the delay in ms of each delivery of a message. Empty if the message is lost. */
  deliveries(): readonly number[] {
    if (this.loses()) return [];
    const first = this.delay();
    return this.doubles() ? [first, 3 * this.delay()] : [first];
  }
}

/** A set of ordered pairs. */
class Pairs<Host> {
  readonly #of = new Map<Host, Set<Host>>();

  has(a: Host, b: Host): boolean {
    return this.#of.get(a)?.has(b) === true;
  }

  set(a: Host, b: Host, is: boolean): void {
    const all = this.#of.get(a) ?? new Set();
    if (is) this.#of.set(a, all.add(b));
    else all.delete(b);
  }
}
