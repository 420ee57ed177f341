/**
 * Incarnations of a host's feed, which keep peers' cursors valid across disk rollbacks. They work
 * like Kafka's leader epochs.
 *
 * The *feed* is the host's log of versions in arrival order, and peers read it from a stored
 * cursor. Each start of the daemon begins an *incarnation* with a random id, and records the offset
 * at which the incarnation began. If the disk is replaced by an older copy, the next incarnation
 * begins where that copy ends. A cursor that points past the end of the copy is moved back to that
 * end.
 * @module
 */
import { z } from 'zod';
import { fromHex, toHex } from '../../../base/bytes.ts';
import { decode, encode, field } from '../../../base/codec.ts';

/** A position in a feed. */
export interface Cursor {
  /** The id of the incarnation in which offset `n` was seen. `life` is the wire and stored name. */
  readonly life: string;
  readonly n: number;
}

/** One run of the daemon. `from` is the length of the feed when it started. */
export interface Incarnation {
  readonly id: string;
  readonly from: number;
}

/**
 * How many incarnations are remembered. A peer whose cursor names a forgotten one restarts at
 * offset 0.
 */
const MAX_INCARNATIONS = 1_024;
const rowSchema = z.array(z.tuple([field.bytes(16), field.uint])).max(MAX_INCARNATIONS);

export const encodeIncarnations = (incarnations: readonly Incarnation[]): Uint8Array =>
  encode(incarnations.map(({ id, from }) => [fromHex(id), from]));

export const decodeIncarnations = (row: Uint8Array): readonly Incarnation[] =>
  decode('feed incarnation list', rowSchema, row, 32 * MAX_INCARNATIONS).map(([id, from]) => ({
    id: toHex(id),
    from,
  }));

/** Appends an incarnation, and drops the oldest ones beyond the limit. */
export const withIncarnation = (
  incarnations: readonly Incarnation[],
  incarnation: Incarnation,
): readonly Incarnation[] => [...incarnations.slice(1 - MAX_INCARNATIONS), incarnation];

/**
 * Returns the offset at which a reader with this cursor resumes. After a rollback, that offset can
 * be lower than the one in the cursor.
 * @param end the length of the feed.
 * @returns undefined if the cursor does not belong to this feed.
 */
export function resumeOffset(
  incarnations: readonly Incarnation[],
  end: number,
  { life, n }: Cursor,
): number | undefined {
  const at = incarnations.findLastIndex((incarnation) => incarnation.id === life);
  if (at < 0) return undefined;
  const next = incarnations[at + 1];
  if (next !== undefined) return Math.min(n, next.from);
  return n <= end ? n : undefined;
}
