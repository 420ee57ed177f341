/**
 * Incarnations of a host's feed, which keep peers' cursors valid across disk rollbacks. They work
 * like Kafka's leader epochs.
 *
 * The *feed* is the host's log of versions in arrival order. Each start of the daemon begins an
 * incarnation with a random id, and records the offset at which it began. If the disk is replaced
 * by an older copy, the next incarnation begins where that copy ends. A cursor beyond that point is
 * moved back to it.
 * @module
 */
import { z } from 'zod';
import { fromHex, toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';

/** A position in a feed. */
export interface Cursor {
  /** The id of the incarnation in which offset `n` was seen. `life` is the wire and stored name. */
  readonly life: string;
  readonly n: number;
}

/** One run of the daemon. `from` is the length of the feed when it started. */
export interface Run {
  readonly life: string;
  readonly from: number;
}

/** A peer whose cursor names an older incarnation starts again from offset 0. */
const RUNS = 1_024;
const rowSchema = z.array(z.tuple([field.bytes(16), field.uint])).max(RUNS);

export const encodeRuns = (runs: readonly Run[]): Uint8Array =>
  encode(runs.map(({ life, from }) => [fromHex(life), from]));

export const decodeRuns = (row: Uint8Array): readonly Run[] =>
  decode('names of the feed', rowSchema, row, 32 * RUNS).map(([life, from]) => ({
    life: toHex(life),
    from,
  }));

/** Appends an incarnation, and drops the oldest ones beyond the limit. */
export const withRun = (runs: readonly Run[], run: Run): readonly Run[] => [
  ...runs.slice(1 - RUNS),
  run,
];

/**
 * Returns the offset at which a reader with this cursor resumes. After a rollback, it can be lower
 * than the cursor's.
 * @param end the length of the feed.
 * @returns undefined if the cursor does not belong to this feed.
 */
export function placeIn(
  runs: readonly Run[],
  end: number,
  { life, n }: Cursor,
): number | undefined {
  const at = runs.findLastIndex((run) => run.life === life);
  if (at < 0) return undefined;
  const next = runs[at + 1];
  if (next !== undefined) return Math.min(n, next.from);
  return n <= end ? n : undefined;
}
