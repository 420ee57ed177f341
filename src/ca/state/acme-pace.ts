/**
 * Keeps an ACME client that renews in a loop from filling the inventory, without locking its name.
 * Pure. After a burst, a name gets two certificates per interval, and one account only one of them.
 *
 * It compares the certificates' start dates and not the clock, because a client can backdate an order.
 * @module
 */
import { CA_LIMITS, type Entry } from '../types.ts';

type Paced = Pick<Entry, 'from' | 'until' | 'by'>;

/**
 * Returns how much later the order must be created, or 0.
 * @param held the valid ACME certificates of one of its names.
 */
export function acmeWaitMs(held: readonly Paced[], next: Paced): number {
  const { burst, intervalsPerLifetime } = CA_LIMITS.acmePace;
  if (held.length < burst) return 0;
  const sorted = held.toSorted((a, b) => a.from - b.from);
  const own = sorted.findLast(({ by }) => by === next.by);
  const secondLast = sorted.slice(burst).at(-2);
  const since = Math.max(own?.from ?? -Infinity, secondLast?.from ?? -Infinity);
  const interval = Math.ceil((next.until - next.from) / intervalsPerLifetime / 1_000) * 1_000;
  const paced = since + interval - next.from;
  // The burst may have room again before that.
  const freed = held.map(({ until }) => until).sort((a, b) => b - a)[burst - 1] ?? Infinity;
  return Math.max(0, Math.min(paced, freed - next.from));
}
