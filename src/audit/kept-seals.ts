/**
 * Which seals a member keeps of those that another host announced. A thief of that host's identity
 * key can announce any number of new ones, so the time at which a seal was heard decides, and the
 * first of each hour and of each day stays. Pure.
 * @module
 */

/** When a seal was heard, by this host's wall clock. */
export interface Heard {
  readonly heardAtMs: number;
}

const NEWEST = 16;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const DAYS = 90;

/** Seals that {@link toForget} leaves of one host. */
export const MOST_KEPT = NEWEST + 24 + 1 + DAYS + 1;

/** @param seals in the order in which they were heard. @returns those that may go. */
export function toForget<S extends Heard>(seals: readonly S[], nowMs: number): readonly S[] {
  const slots = new Set<string>();
  return seals.filter((seal, i) => {
    const ageMs = nowMs - seal.heardAtMs;
    const slotsOfSeal = [
      ...(ageMs < DAY_MS ? [`h${Math.floor(seal.heardAtMs / HOUR_MS)}`] : []),
      ...(ageMs < DAYS * DAY_MS ? [`d${Math.floor(seal.heardAtMs / DAY_MS)}`] : []),
    ];
    const isFirst = slotsOfSeal.some((slot) => !slots.has(slot));
    for (const slot of slotsOfSeal) slots.add(slot);
    return !isFirst && i < seals.length - NEWEST;
  });
}
