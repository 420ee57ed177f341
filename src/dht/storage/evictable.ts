/**
 * Counts, for each writer, the records that may be deleted when the store is full. Pure. Its memory
 * depends on the number of writers, not of records.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';

export interface WriterTotal {
  /** Results do not displace records of another namespace, of which there are far fewer. */
  readonly namespace: string;
  readonly writer: PeerId;
  readonly records: number;
  /** Arrival of the oldest record, wall clock in ms. It may have been deleted since. */
  readonly oldestMs: number;
}

export interface EvictableRecord {
  readonly namespace: string;
  /** A record with values of several writers counts for each of them. */
  readonly writers: readonly PeerId[];
  readonly bytes: number;
  readonly arrivedMs: number;
}

interface Size {
  readonly records: number;
  readonly bytes: number;
}

/** The totals of all writers. */
export class EvictableTotals {
  readonly #writers = new Map<string, WriterTotal>();
  readonly #sizes = new Map<string, Size>();

  /** The sum of all records, each counted once. */
  get total(): Size {
    return this.totalWithout('');
  }

  /** As `total`, without the records of one namespace. */
  totalWithout(namespace: string): Size {
    let [records, bytes] = [0, 0];
    for (const [name, size] of this.#sizes) {
      if (name === namespace) continue;
      records += size.records;
      bytes += size.bytes;
    }
    return { records, bytes };
  }

  add({ namespace, writers, bytes, arrivedMs }: EvictableRecord): void {
    this.#resize(namespace, 1, bytes);
    for (const writer of writers) {
      const held = this.of(namespace, writer);
      const oldestMs = Math.min(held.oldestMs, arrivedMs);
      this.#set({ ...held, records: held.records + 1, oldestMs });
    }
  }

  remove({ namespace, writers, bytes }: Omit<EvictableRecord, 'arrivedMs'>): void {
    this.#resize(namespace, -1, -bytes);
    for (const writer of writers) {
      const held = this.of(namespace, writer);
      if (held.records <= 1) this.#writers.delete(keyOf(held));
      else this.#set({ ...held, records: held.records - 1 });
    }
  }

  /** To be called after all records of a writer that arrived before `oldestMs` were deleted. */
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

  /** The writer with most records; undefined if there are none. */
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
