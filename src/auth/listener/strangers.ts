/**
 * Decides which new connections over the network are worth a TLS handshake. Addresses from which no
 * valid token came lately share what is left over, so that they cannot take the time of those that
 * have one. Pure: the caller gives the time.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';

export interface StrangerLimits {
  /** New connections of one address at once, and then each second. */
  readonly burst: number;
  readonly perSecond: number;
  /** The same for all strangers together. */
  readonly allBurst: number;
  readonly allPerSecond: number;
  /** How long an address counts as known after its last valid token, in ms. */
  readonly knownMs: number;
}

export const STRANGERS: StrangerLimits = {
  burst: 20,
  perSecond: 5,
  allBurst: 100,
  allPerSecond: 50,
  knownMs: 60_000,
};

/** Addresses that are remembered. One that was forgotten begins anew. */
const ADDRESSES = 4_096;

/** What is left of a limit, and when that was. */
interface Left {
  readonly count: number;
  readonly atMs: number;
}

const refilled = ({ count, atMs }: Left, nowMs: number, burst: number, perSecond: number): number =>
  Math.min(burst, count + ((nowMs - atMs) / 1_000) * perSecond);

/** Counts connections by the address that they come from. */
export class Strangers {
  readonly #limits: StrangerLimits;
  readonly #known = new BoundedMap<string, number>(ADDRESSES);
  readonly #left = new BoundedMap<string, Left>(ADDRESSES);
  #all: Left;

  constructor(limits: StrangerLimits = STRANGERS) {
    this.#limits = limits;
    this.#all = { count: limits.allBurst, atMs: 0 };
  }

  /** A valid token came from there. */
  welcome(address: string, nowMs: number): void {
    this.#known.set(address, nowMs);
  }

  /** Whether its address counted as known when a connection began, or does since. */
  knows(address: string, beganMs: number): boolean {
    const seenMs = this.#known.get(address);
    return seenMs !== undefined && beganMs - seenMs <= this.#limits.knownMs;
  }

  /** Whether a new connection from there may go on. It then counts. */
  admits(address: string, nowMs: number): boolean {
    if (this.knows(address, nowMs)) return true;
    const { burst, perSecond, allBurst, allPerSecond } = this.#limits;
    const before = this.#left.get(address) ?? { count: burst, atMs: nowMs };
    const own = refilled(before, nowMs, burst, perSecond);
    const all = refilled(this.#all, nowMs, allBurst, allPerSecond);
    if (own < 1 || all < 1) return false;
    this.#left.set(address, { count: own - 1, atMs: nowMs });
    this.#all = { count: all - 1, atMs: nowMs };
    return true;
  }
}
