/**
 * Counts each writer's evictable records, which are the records that a full store may delete. Pure.
 * Its memory use grows with the number of writers, not the number of records.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';

export interface WriterTotal {
  /**
   * Totals are kept per namespace (type of record). Otherwise the many records of signatures would
   * cause the eviction of rarer types.
   */
  readonly namespace: string;
  readonly writer: PeerId;
  readonly records: number;
  /**
   * When the oldest record arrived, as wall clock in ms. That record may have been deleted since.
   */
  readonly oldestMs: number;
}

export interface EvictableRecord {
  readonly namespace: string;
  /** A record with values from several writers counts for each of them. */
  readonly writers: readonly PeerId[];
  readonly bytes: number;
  /** 1, or the number of records in a pack. */
  readonly records: number;
  readonly arrivedMs: number;
}

interface Size {
  readonly records: number;
  readonly bytes: number;
}

export class EvictableTotals {
  readonly #writers = new Map<string, WriterTotal>();
  readonly #sizes = new Map<string, Size>();

  /** The total size of all records, each counted once. */
  get total(): Size {
    return this.totalWithout('');
  }

  /** Like `total`, but excluding one namespace. */
  totalWithout(namespace: string): Size {
    let [records, bytes] = [0, 0];
    for (const [name, size] of this.#sizes) {
      if (name === namespace) continue;
      records += size.records;
      bytes += size.bytes;
    }
    return { records, bytes };
  }

  add({ namespace, writers, bytes, records, arrivedMs }: EvictableRecord): void {
    this.#resize(namespace, records, bytes);
    for (const writer of writers) {
      const held = this.of(namespace, writer);
      const oldestMs = Math.min(held.oldestMs, arrivedMs);
      this.#set({ ...held, records: held.records + records, oldestMs });
    }
  }

  remove({ namespace, writers, bytes, records }: Omit<EvictableRecord, 'arrivedMs'>): void {
    this.#resize(namespace, -records, -bytes);
    for (const writer of writers) {
      const held = this.of(namespace, writer);
      if (held.records <= records) this.#writers.delete(keyOf(held));
      else this.#set({ ...held, records: held.records - records });
    }
  }

  /** Call after evicting all of a writer's records that arrived before `oldestMs`. */
  setOldest(of: Pick<WriterTotal, 'namespace' | 'writer'>, oldestMs: number): void {
    const held = this.#writers.get(keyOf(of));
    if (held !== undefined) this.#set({ ...held, oldestMs });
  }

  of(namespace: string, writer: PeerId): WriterTotal {
    const none = { namespace, writer, records: 0, oldestMs: Number.POSITIVE_INFINITY };
    return this.#writers.get(keyOf(none)) ?? none;
  }

  #resize(namespace: string, records: number, bytes: number): void {
    const size = this.#sizes.get(namespace) ?? { records: 0, bytes: 0 };
    const now = { records: size.records + records, bytes: size.bytes + bytes };
    this.#sizes.set(namespace, now);
  }

  #set(total: WriterTotal): void {
    this.#writers.set(keyOf(total), total);
  }

  /** Returns the writer with the most records, or undefined if there are none. */
  largest(): WriterTotal | undefined {
    let most: WriterTotal | undefined;
    for (const held of this.#writers.values()) {
      if (most === undefined || held.records > most.records) most = held;
    }
    return most;
  }
}

const keyOf = ({ namespace, writer }: Pick<WriterTotal, 'namespace' | 'writer'>): string =>
  `${namespace}/${writer}`;
