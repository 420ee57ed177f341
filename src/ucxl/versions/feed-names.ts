/**
 * The names of a host's feed, by which others say how far they followed it.
 *
 * Each run of the daemon has a random name of its own, and the disk keeps where it began. So where
 * a disk was replaced by an older copy, the next run goes on under a name that nobody knows, and of
 * the run in which the copy was made only the part before it counts: whoever was further goes back
 * to there.
 * @module
 */
import { z } from 'zod';
import { fromHex, toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';

/** A place in a feed. */
export interface Cursor {
  /** Name of the run that `n` was seen in. */
  readonly life: string;
  readonly n: number;
}

/** A run of the daemon, and the end of the feed when it began. */
export interface Run {
  readonly life: string;
  readonly from: number;
}

/** Who comes with the name of an earlier run begins anew. */
const RUNS = 1_024;
const rowSchema = z.array(z.tuple([field.bytes(16), field.uint])).max(RUNS);

export const encodeRuns = (runs: readonly Run[]): Uint8Array =>
  encode(runs.map(({ life, from }) => [fromHex(life), from]));

export const decodeRuns = (row: Uint8Array): readonly Run[] =>
  decode('names of the feed', rowSchema, row, 32 * RUNS).map(([life, from]) => ({
    life: toHex(life),
    from,
  }));

/** @returns the runs that stay known when a new one begins. */
export const withRun = (runs: readonly Run[], run: Run): readonly Run[] => [
  ...runs.slice(1 - RUNS),
  run,
];

/**
 * Where someone goes on who was at `cursor`: lower than that on an older copy of the disk.
 * @param end of the feed. @returns undefined for a place that this feed never had.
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
