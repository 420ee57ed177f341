/**
 * The retention policy for the checkpoints (signed hashes) of another member's audit log that this
 * host stores. It keeps the newest ones, and the first of each hour and of each day, like a backup
 * rotation. The policy uses the local time of receipt instead of the time in the checkpoint.
 * Otherwise an attacker with the member's identity key could displace old checkpoints by sending
 * new ones with false times.
 * @module
 */

/** When a checkpoint was received, by this host's wall clock. */
export interface Received {
  readonly receivedAtMs: number;
}

const NEWEST = 16;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const DAYS = 90;

/** The most checkpoints that {@link checkpointsToPrune} leaves for one member. */
export const MAX_KEPT = NEWEST + 24 + 1 + DAYS + 1;

/**
 * @param checkpoints in order of receipt.
 * @returns those that may be deleted.
 */
export function checkpointsToPrune<S extends Received>(
  checkpoints: readonly S[],
  nowMs: number,
): readonly S[] {
  const buckets = new Set<string>();
  return checkpoints.filter((checkpoint, i) => {
    const ageMs = nowMs - checkpoint.receivedAtMs;
    const ownBuckets = [
      ...(ageMs < DAY_MS ? [`h${Math.floor(checkpoint.receivedAtMs / HOUR_MS)}`] : []),
      ...(ageMs < DAYS * DAY_MS ? [`d${Math.floor(checkpoint.receivedAtMs / DAY_MS)}`] : []),
    ];
    const isFirst = ownBuckets.some((bucket) => !buckets.has(bucket));
    for (const bucket of ownBuckets) buckets.add(bucket);
    return !isFirst && i < checkpoints.length - NEWEST;
  });
}
