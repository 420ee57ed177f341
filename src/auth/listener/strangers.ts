/**
 * Token-bucket rate limit for new network connections, which bounds the time spent on TLS
 * handshakes. An IP address that recently sent a valid token is exempt. Every other address has its
 * own bucket, and all of them also share a global one. Pure: the caller supplies the time.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';

export interface StrangerLimits {
  /** The bucket of each unauthenticated address. */
  readonly burst: number;
  readonly perSecond: number;
  /** The bucket that all unauthenticated addresses share. */
  readonly allBurst: number;
  readonly allPerSecond: number;
  /** How long an address stays exempt after its last valid token, in ms. */
  readonly knownMs: number;
}

export const STRANGERS: StrangerLimits = {
  burst: 20,
  perSecond: 5,
  allBurst: 100,
  allPerSecond: 50,
  knownMs: 60_000,
};

/** The number of addresses tracked. An evicted address starts again with a full bucket. */
const ADDRESSES = 4_096;

/** The tokens in a bucket at a point in time. */
interface Left {
  readonly count: number;
  readonly atMs: number;
}

const refilled = ({ count, atMs }: Left, nowMs: number, burst: number, perSecond: number): number =>
  Math.min(burst, count + ((nowMs - atMs) / 1_000) * perSecond);

export class Strangers {
  readonly #limits: StrangerLimits;
  readonly #known = new BoundedMap<string, number>(ADDRESSES);
  readonly #left = new BoundedMap<string, Left>(ADDRESSES);
  #all: Left;

  constructor(limits: StrangerLimits = STRANGERS) {
    this.#limits = limits;
    this.#all = { count: limits.allBurst, atMs: 0 };
  }

  /** Records that a valid token came from the address. */
  welcome(address: string, nowMs: number): void {
    this.#known.set(address, nowMs);
  }

  /** Whether the address was exempt when a connection started, or has become exempt since. */
  knows(address: string, beganMs: number): boolean {
    const seenMs = this.#known.get(address);
    return seenMs !== undefined && beganMs - seenMs <= this.#limits.knownMs;
  }

  /** Returns whether a new connection may proceed, and charges the buckets if so. */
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
