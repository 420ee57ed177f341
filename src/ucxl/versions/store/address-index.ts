/**
 * The address index has one row per address, with its latest version and its number of heads.
 * admission.ts defines both terms, and rows.ts has the keys.
 * @module
 */
import { z } from 'zod';
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { VersionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import type { WriteBatch } from '../../../base/write-batch.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import type { VersionMetadata } from '../../version-reader.ts';
import { rowKeys } from './rows.ts';
import type { Version } from './version.ts';

/** The index entry for the latest version of an address. */
export interface LatestEntry extends VersionMetadata {
  readonly at: string;
  readonly id: VersionId;
  /**
   * The number of heads, plus one if the latest version is not a head. More than 1 is a conflict.
   * `open` is the stored name.
   */
  readonly open: number;
}

/** `marked` is the number of heads alone, each of which has a row in the database. */
export interface LatestRow extends LatestEntry {
  readonly marked: number;
}

const ROW_BYTES = 8_192;
const latestRow = z.strictObject({
  at: z.string(),
  id: field.hash<VersionId>(),
  seq: field.uint,
  author: field.peerId,
  timeMs: field.uint,
  pin: z.string().nullable(),
  size: field.uint,
  type: z.string(),
  open: field.uint,
  marked: field.uint,
});

const totalsRow = z.strictObject({ addresses: field.uint, conflicts: field.uint });
export type Totals = z.output<typeof totalsRow>;

/** Decodes the number of addresses and the number of addresses in conflict. */
export const readTotals = (row: Uint8Array | undefined): Totals =>
  row === undefined ? { addresses: 0, conflicts: 0 } : decode('totals', totalsRow, row, 64);

export const readLatestRow = (row: Uint8Array): LatestRow =>
  decode('address index row', latestRow, row, ROW_BYTES);

/** Returns the index entry for the latest version of an address. */
export async function loadLatest(
  rows: Pick<KeyValue, 'get'>,
  address: Address,
): Promise<LatestRow | undefined> {
  const key = rowKeys.address(address);
  const row = (await rows.get(key)) ?? (await rows.get(rowKeys.deleted(key)));
  return row && readLatestRow(row);
}

const CACHED_ADDRESSES = 4_096;

/**
 * A read-through cache of `loadLatest`. It is never behind the database, where a commit can be
 * visible before it resolves, and even if it fails. A consistent read relies on that (invariant A12).
 */
export class LatestCache {
  readonly #kv: Pick<KeyValue, 'get'>;
  readonly #entries = new BoundedMap<string, Promise<LatestEntry | undefined>>(CACHED_ADDRESSES);
  /** The keys of the running or failed commits, which bypass the cache. */
  readonly #changing = new Set<string>();

  constructor(kv: Pick<KeyValue, 'get'>) {
    this.#kv = kv;
  }

  get(address: Address): Promise<LatestEntry | undefined> {
    const key = rowKeys.address(address);
    const cached = this.#entries.get(key);
    if (cached !== undefined) return cached;
    const entry = loadLatest(this.#kv, address);
    if (!this.#changing.has(key)) this.#entries.set(key, entry);
    // The caller gets the error.
    entry.catch(() => this.#entries.delete(key));
    return entry;
  }

  /** Every commit that can change the index must run through this method, one at a time. */
  async invalidating(batch: WriteBatch, commit: () => Promise<void>): Promise<void> {
    for (const { key } of batch.ops) {
      if (!key.startsWith('a/')) continue;
      this.#entries.delete(key);
      this.#changing.add(key);
    }
    await commit();
    this.#changing.clear();
  }
}

/**
 * Deleted addresses have their own key range, so that listings skip them. A row there is not removed
 * when the address is written again, or a concurrent `loadLatest` could miss both rows.
 */
export function saveLatest(batch: WriteBatch, address: Address, row: LatestRow): void {
  const key = rowKeys.address(address);
  if (row.pin === null) batch.del(key);
  batch.put(row.pin === null ? rowKeys.deleted(key) : key, encode(row));
}

/** Makes a stored version a head, unless it is one. */
export async function addHead(batch: WriteBatch, version: Version): Promise<Totals> {
  const key = rowKeys.head(seriesId(version.at), version);
  const address = parseSeries(version.at);
  const offset = await batch.get(rowKeys.id(version.id));
  const latest = await loadLatest(batch, address);
  if (offset === undefined || latest === undefined || (await batch.get(key)) !== undefined)
    return { addresses: 0, conflicts: 0 };
  batch.put(key, offset);
  const open = latest.open + Number(latest.id !== version.id);
  saveLatest(batch, address, { ...latest, marked: latest.marked + 1, open });
  return { addresses: 0, conflicts: Number(latest.open === 1 && open === 2) };
}

/** Removes a version that is not the latest from the heads, if it is one. */
export async function removeHead(batch: WriteBatch, version: Version): Promise<Totals> {
  const key = rowKeys.head(seriesId(version.at), version);
  const address = (await batch.get(key)) && parseSeries(version.at);
  const latest = address && (await loadLatest(batch, address));
  if (address === undefined || latest === undefined) return { addresses: 0, conflicts: 0 };
  batch.del(key);
  saveLatest(batch, address, { ...latest, marked: latest.marked - 1, open: latest.open - 1 });
  return { addresses: 0, conflicts: -Number(latest.open === 2) };
}
