/**
 * Eviction for a full record store. Only *evictable* records, such as published signatures, may be
 * deleted. The evictor picks the pair of writer and namespace that has the most such records, and
 * deletes the oldest tenth of them. The evictor keeps no index, so each eviction scans all single
 * records, and the list of packs. The amortized cost is a few dozen reads per new single record.
 * @module
 */
import type { Logger } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import type { EvictableRecord, EvictableTotals, WriterTotal } from './evictable.ts';
import { EVICTED_PART } from './store-space.ts';

/** Number of records deleted concurrently. Other writes can run between two groups. */
const GROUP = 64;

export interface EvictorDeps {
  readonly totals: EvictableTotals;
  readonly counters: Counters;
  readonly log: Logger;
  /**
   * Yields all stored records with their datastore keys. The record is undefined if it is not
   * evictable.
   */
  records(): AsyncIterable<readonly [at: string, EvictableRecord | undefined]>;
  /**
   * Deletes records, except those that have been written again since the scan. They are removed
   * from the journal (this node's own writes) first, and then from the datastore.
   * @returns the number of deleted records.
   */
  remove(group: readonly EvictionCandidate[]): Promise<number>;
}

export interface EvictionCandidate {
  /** Key in the datastore. */
  readonly path: string;
  readonly arrivedMs: number;
  /** 1, or the number of records in a pack. */
  readonly records: number;
}

/** Runs one eviction at a time. */
export class Evictor {
  readonly #deps: EvictorDeps;
  #running: Promise<number> | undefined;

  constructor(deps: EvictorDeps) {
    this.#deps = deps;
  }

  /**
   * Runs an eviction, or joins the one in progress.
   * @returns the number of deleted records, which is 0 if none are evictable.
   * @throws DISK_FAILED.
   */
  run(): Promise<number> {
    this.#running ??= this.#evict().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async #evict(): Promise<number> {
    const { totals, counters, log, remove } = this.#deps;
    const largest = totals.largest();
    if (largest === undefined) return 0;
    const { writer } = largest;
    const count = Math.ceil(largest.records * EVICTED_PART);
    const oldest = await this.#oldest(largest, count + 1);
    let due = count;
    const victims = oldest.filter(({ records }) => {
      due -= records;
      return due + records > 0;
    });
    const next = oldest[victims.length];
    let evicted = 0;
    for (let i = 0; i < victims.length; i += GROUP)
      evicted += await remove(victims.slice(i, i + GROUP));
    if (next !== undefined) totals.setOldest(largest, next.arrivedMs);
    counters.add('evicted', evicted);
    log.info(
      { writer, results: evicted },
      'record store is full; evicted the oldest signing results',
    );
    return evicted;
  }

  /**
   * Returns a writer's `count` oldest records, oldest first. Holds at most twice that many in
   * memory.
   */
  async #oldest(
    { namespace, writer }: WriterTotal,
    count: number,
  ): Promise<readonly EvictionCandidate[]> {
    const found: EvictionCandidate[] = [];
    let newestMs = Number.POSITIVE_INFINITY;
    const cut = (): void => {
      found.sort((a, b) => a.arrivedMs - b.arrivedMs);
      found.length = Math.min(found.length, count);
      if (found.length === count) newestMs = found.at(-1)?.arrivedMs ?? newestMs;
    };
    for await (const [path, record] of this.#deps.records()) {
      if (record === undefined || record.arrivedMs >= newestMs) continue;
      if (record.namespace !== namespace || !record.writers.includes(writer)) continue;
      found.push({ path, arrivedMs: record.arrivedMs, records: record.records });
      if (found.length >= 2 * count) cut();
    }
    cut();
    return found;
  }
}
