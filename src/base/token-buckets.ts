/**
 * Token bucket rate limiting, with one bucket per name. A bucket holds up to `burst` tokens and
 * gains one every `everyMs` of monotonic time.
 * @module
 */
import { BoundedMap } from './bounded-map.ts';
import type { Millis } from './brands.ts';

export interface Rate {
  readonly burst: number;
  readonly everyMs: number;
}

interface Bucket {
  readonly tokens: number;
  readonly at: Millis;
}

export class TokenBuckets {
  /** When there are too many buckets, the least recently used one is dropped. */
  readonly #buckets: BoundedMap<string, Bucket>;

  /** @param limit the maximum number of buckets. */
  constructor(limit: number) {
    this.#buckets = new BoundedMap(limit);
  }

  /**
   * Takes `count` tokens if they are available. `count` must not exceed `burst`.
   * @returns 0 on success, or else the time in ms until enough tokens are available.
   */
  take(name: string, rate: Rate, now: Millis, count = 1): number {
    const tokens = this.#tokens(name, rate, now);
    this.#buckets.set(name, { tokens: tokens < count ? tokens : tokens - count, at: now });
    return Math.ceil(Math.max(0, count - tokens) * rate.everyMs);
  }

  /**
   * Takes `count` tokens unconditionally, which may leave a negative balance.
   * @returns the time in ms until the balance is back at zero.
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
