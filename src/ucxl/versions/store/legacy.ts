/**
 * Indexes the versions that a data format before 6 has stored. There can be millions, which is too
 * many for a migration, so the store does this in the background. Until it has finished, nothing is
 * dropped, and no floor rises.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { parseSeries } from '../../parse.ts';
import { loadLatest, saveLatest } from './address-index.ts';
import type { Edit } from './drops.ts';
import type { Version } from './version.ts';

const KEY = 'unindexed';
const BATCH_SIZE = 256;
/** The indexes of contents that retention and purges kept in those formats. */
const OBSOLETE_PREFIXES = ['n/', 'x', 'z/r'];

const schema = z.strictObject({ next: field.uint, end: field.uint });
/** A range of feed offsets. */
export type Unindexed = z.output<typeof schema>;

/** Without a row, all versions up to `end` are old. Call it before the store adds one. */
export async function readUnindexed(kv: KeyValue, end: number): Promise<Unindexed> {
  const row = await kv.get(KEY);
  if (row !== undefined) return decode('unindexed versions', schema, row, 64);
  await kv.put(KEY, encode({ next: 0, end }));
  return { next: 0, end };
}

/** Adds the next step to a commit. @returns the range that is left. */
export async function indexNext(
  kv: KeyValue,
  store: { records(from: number, end: number): AsyncIterable<readonly [Version, number]> },
  { batch, histories }: Edit,
  range: Unindexed,
): Promise<Unindexed> {
  let rows = 0;
  for (const prefix of range.next === 0 ? OBSOLETE_PREFIXES : []) {
    for await (const [key] of kv.entries(prefix)) {
      batch.del(key);
      if (++rows === 16 * BATCH_SIZE) return range;
    }
  }
  const rest = { ...range, next: Math.min(range.end, range.next + BATCH_SIZE) };
  for await (const [version, n] of store.records(range.next, rest.next)) {
    await histories.add(version, n);
    if (version.pin !== null) continue;
    const address = parseSeries(version.at);
    const latest = await loadLatest(batch, address);
    if (latest?.id === version.id) saveLatest(batch, address, latest);
  }
  batch.put(KEY, encode(rest));
  return rest;
}
