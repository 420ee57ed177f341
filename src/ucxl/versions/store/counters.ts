/**
 * The version store's counters. They are kept in memory, and stored in the same commit as the
 * versions that change them.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { encode } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import {
  addToDigest,
  decodeDigest,
  EMPTY_DIGEST,
  encodeDigest,
  type RangeDigest,
  removeFromDigest,
} from '../../../base/reconciliation.ts';
import type { WriteBatch } from '../../../base/write-batch.ts';
import { readTotals, type Totals } from './address-index.ts';
import { recordBytes } from './histories.ts';
import { HOLES_KEY, readNumber, readUsage, rowKeys, TOTALS_KEY } from './rows.ts';
import type { Version } from './version.ts';

export interface Counters {
  /** The feed offset of the next version. */
  end: number;
  /** The number of dropped versions. Undefined until the store has a floor. */
  holes: number | undefined;
  readonly digests: Map<string, RangeDigest>;
  /** Bytes used per author. */
  used: ReadonlyMap<PeerId, number>;
  total: Totals;
}

export async function loadCounters(kv: KeyValue): Promise<Counters> {
  const digests = new Map<string, RangeDigest>();
  for await (const [key, row] of kv.entries('s/')) digests.set(key.slice(2), decodeDigest(row));
  const used = await readUsage(kv, 'u/');
  const row = await kv.get(HOLES_KEY);
  const holes = row && readNumber(row);
  const end = [...digests.values()].reduce((sum, { count }) => sum + count, holes ?? 0);
  return { end, holes, digests, used, total: readTotals(await kv.get(TOTALS_KEY)) };
}

/** The changes of one commit. The counters keep their values until `apply`. */
export class CounterChanges {
  /** The feed offset of the next version. */
  end: number;
  holes: number | undefined;
  /** Bytes used per author, including these changes. */
  readonly used: Map<PeerId, number>;
  readonly #counters: Counters;
  /** Only the digests that have changed. */
  readonly #digests = new Map<string, RangeDigest>();
  #total: Totals;

  constructor(counters: Counters) {
    this.#counters = counters;
    this.end = counters.end;
    this.holes = counters.holes;
    this.used = new Map(counters.used);
    this.#total = counters.total;
  }

  addVersion(version: Version): void {
    this.end++;
    this.#change(version, addToDigest, recordBytes(version));
  }

  removeVersion(version: Version): void {
    this.holes = (this.holes ?? 0) + 1;
    this.#change(version, removeFromDigest, -recordBytes(version));
  }

  #change({ id, author }: Version, update: typeof addToDigest, bytes: number): void {
    const byte = id.slice(0, 2);
    const digest = this.#digests.get(byte) ?? this.#counters.digests.get(byte) ?? EMPTY_DIGEST;
    this.#digests.set(byte, update(digest, id));
    this.used.set(author, Math.max(0, (this.used.get(author) ?? 0) + bytes));
  }

  addToTotals({ addresses, conflicts }: Totals): void {
    if (addresses === 0 && conflicts === 0) return;
    const total = this.#total;
    this.#total = {
      addresses: total.addresses + addresses,
      conflicts: total.conflicts + conflicts,
    };
  }

  /** Adds one row for each counter that has changed. */
  writeTo(batch: WriteBatch): void {
    const { used, total, holes } = this.#counters;
    if (this.holes !== holes) batch.put(HOLES_KEY, encode(this.holes));
    for (const [byte, digest] of this.#digests)
      if (digest.count === 0) batch.del(rowKeys.digest(byte));
      else batch.put(rowKeys.digest(byte), encodeDigest(digest));
    for (const [author, bytes] of this.used)
      if (bytes !== used.get(author)) batch.put(rowKeys.author(author), encode(bytes));
    if (this.#total !== total) batch.put(TOTALS_KEY, encode(this.#total));
  }

  /** Call this once the batch is committed. */
  apply(): void {
    const counters = this.#counters;
    for (const [byte, digest] of this.#digests)
      if (digest.count === 0) counters.digests.delete(byte);
      else counters.digests.set(byte, digest);
    counters.holes = this.holes;
    counters.end = this.end;
    counters.used = this.used;
    counters.total = this.#total;
  }
}
