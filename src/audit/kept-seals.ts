/**
 * The retention policy for the audit checkpoints that this host stores for another member. It keeps
 * the newest ones, and the first of each hour and of each day, like a backup rotation. An attacker
 * with the member's identity key can send any number of checkpoints, so the policy uses the local
 * time of receipt.
 * @module
 */

/** When a checkpoint was received, by this host's wall clock. */
export interface Heard {
  readonly heardAtMs: number;
}

const NEWEST = 16;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const DAYS = 90;

/** The most checkpoints that {@link checkpointsToPrune} leaves for one member. */
export const MOST_KEPT = NEWEST + 24 + 1 + DAYS + 1;

/**
 * @param checkpoints in order of receipt.
 * @returns those that may be deleted.
 */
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
