/**
 * Limits how often something may happen, for each name: `burst` times at once, then once each
 * `everyMs`. Time is monotonic.
 * @module
 */
import { BoundedMap } from './bounded.ts';
import type { Millis } from './brands.ts';

export interface Rate {
  readonly burst: number;
  readonly everyMs: number;
}

interface Bucket {
  readonly tokens: number;
  readonly at: Millis;
}

/** One bucket for each name. */
export class TokenBuckets {
  /** The name whose last request is oldest is forgotten first. */
  readonly #buckets: BoundedMap<string, Bucket>;

  /** @param limit most names. */
  constructor(limit: number) {
    this.#buckets = new BoundedMap(limit);
  }

  /**
   * Takes one token, or `count` of them, `burst` at most.
   * @returns 0 when they were there, else the ms until they are.
   */
  take(name: string, rate: Rate, now: Millis, count = 1): number {
    const tokens = this.#tokens(name, rate, now);
    this.#buckets.set(name, { tokens: tokens < count ? tokens : tokens - count, at: now });
    return Math.ceil(Math.max(0, count - tokens) * rate.everyMs);
  }

  /**
   * Takes tokens whether they are there or not, which may leave the bucket in debt.
   * @returns the ms until the debt is paid.
   */
  spend(name: string, rate: Rate, now: Millis, count: number): number {
    const tokens = this.#tokens(name, rate, now) - count;
    this.#buckets.set(name, { tokens, at: now });
    return Math.ceil(Math.max(0, -tokens) * rate.everyMs);
  }

  #tokens(name: string, { burst, everyMs }: Rate, now: Millis): number {
    const known = this.#buckets.get(name);
    return known === undefined ? burst : Math.min(burst, known.tokens + (now - known.at) / everyMs);
  }
}
