/**
 * Exponential backoff and jitter for retries.
 * @module
 */
import type { Random } from './ports.ts';

/** Returns `firstMs` for attempt 0, and doubles it for each further attempt, up to `maxMs`. */
export const backoff = (attempt: number, firstMs: number, maxMs: number): number =>
  // The exponent is capped so that the product stays finite.
  Math.min(maxMs, firstMs * 2 ** Math.min(attempt, 64));

/** Returns a random number from 0 to 1 inclusive, in steps of 1/65,535. Use it for jitter. */
export function randomFraction(random: Random): number {
  const [high = 0, low = 0] = random.bytes(2);
  return (high * 256 + low) / 65_535;
}
