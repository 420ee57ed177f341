/**
 * The index from a content to the feed offsets of the versions that have it. Most contents belong to
 * one version, and have a single row. Reading that takes a tenth of the time of a range scan.
 *
 * | key | value |
 * | --- | --- |
 * | `R/<pin>` | the offset of the only version, or empty if the content is or was shared |
 * | `R/<pin>/<n>` | empty; a version of a shared content |
 * @module
 */
import { encode } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import type { WriteBatch } from '../../../base/write-batch.ts';
import { readNumber, rowKeys } from './rows.ts';

const EMPTY = new Uint8Array();

export async function addReference(batch: WriteBatch, pin: string, n: number): Promise<void> {
  const key = rowKeys.references(pin);
  const row = await batch.get(key);
  if (row === undefined) return batch.put(key, encode(n));
  if (row.length > 0) {
    batch.put(rowKeys.reference(pin, readNumber(row)), EMPTY);
    batch.put(key, EMPTY);
  }
  batch.put(rowKeys.reference(pin, n), EMPTY);
}

/** The first row of a shared content stays until `forgetReferences`. */
export async function removeReference(batch: WriteBatch, pin: string, n: number): Promise<void> {
  const key = rowKeys.references(pin);
  const row = await batch.get(key);
  batch.del(row?.length && readNumber(row) === n ? key : rowKeys.reference(pin, n));
}

/**
 * Removes the last row of a content that no version has.
 * @returns false if a version has the content.
 */
export async function forgetReferences(batch: WriteBatch, pin: string): Promise<boolean> {
  const key = rowKeys.references(pin);
  if ((await batch.get(key)) === undefined) return true;
  for await (const _ of referencesOf(batch, pin)) return false;
  batch.del(key);
  return true;
}

/** Yields the offsets in ascending order. */
export async function* referencesOf(
  rows: Pick<KeyValue, 'get' | 'entries'>,
  pin: string,
): AsyncGenerator<number> {
  const key = rowKeys.references(pin);
  const row = await rows.get(key);
  if (row === undefined) return;
  if (row.length > 0) return yield readNumber(row);
  for await (const [name] of rows.entries(`${key}/`)) yield Number(name.slice(key.length + 1));
}
