/**
 * Makes space in a full record store: deletes the oldest tenth of the results, or of the traces,
 * of the writer that has most. The guard runs it. It finds them by a scan of all records instead of
 * an index, which costs a few dozen reads for each new result on average.
 * @module
 */
import type { Logger } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import type { EvictableRecord, EvictableTotals, WriterTotal } from './evictable.ts';
import { EVICTED_PART } from './store-space.ts';

/** Records that are deleted at the same time. Other writes go between two groups. */
const GROUP = 64;

export interface EvictorDeps {
  readonly totals: EvictableTotals;
  readonly counters: Counters;
  readonly log: Logger;
  /** All stored records by their keys in the datastore; undefined for those that must stay. */
  records(): AsyncIterable<readonly [at: string, EvictableRecord | undefined]>;
  /**
   * Deletes records, and before them their copies in the journal. Keeps those with a newer value.
   * @returns the number of deleted records.
   */
  remove(group: readonly Aged[]): Promise<number>;
}

export interface Aged {
  /** Key in the datastore. */
  readonly at: string;
  readonly arrivedMs: number;
}

/** Runs one round at a time. */
export class Evictor {
  readonly #deps: EvictorDeps;
  #running: Promise<number> | undefined;

  constructor(deps: EvictorDeps) {
    this.#deps = deps;
  }

  /**
   * Runs a round, or waits for the one that is running.
   * @returns the number of deleted records; 0 if there are no results. @throws DISK_FAILED.
   */
  run(): Promise<number> {
    this.#running ??= this.#round().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async #round(): Promise<number> {
    const { totals, counters, log, remove } = this.#deps;
    const largest = totals.largest();
    if (largest === undefined) return 0;
    const { writer } = largest;
    const count = Math.ceil(largest.records * EVICTED_PART);
    const oldest = await this.#oldest(largest, count + 1);
    const next = oldest[count];
    const going = oldest.slice(0, count);
    let gone = 0;
    for (let i = 0; i < going.length; i += GROUP) gone += await remove(going.slice(i, i + GROUP));
    if (next !== undefined) totals.setOldest(largest, next.arrivedMs);
    counters.add('evicted', gone);
    log.info({ writer, results: gone }, 'the record store is full: its oldest results went');
    return gone;
  }

  /**
   * The `count` oldest records of a writer, oldest first. Keeps twice as many in memory at most.
   */
  async #oldest({ namespace, writer }: WriterTotal, count: number): Promise<readonly Aged[]> {
    const found: Aged[] = [];
    let newestMs = Number.POSITIVE_INFINITY;
    const cut = (): void => {
      found.sort((a, b) => a.arrivedMs - b.arrivedMs);
      found.length = Math.min(found.length, count);
      if (found.length === count) newestMs = found.at(-1)?.arrivedMs ?? newestMs;
    };
    for await (const [at, record] of this.#deps.records()) {
      if (record === undefined || record.arrivedMs >= newestMs) continue;
      if (record.namespace !== namespace || !record.writers.includes(writer)) continue;
      found.push({ at, arrivedMs: record.arrivedMs });
      if (found.length >= 2 * count) cut();
    }
    cut();
    return found;
  }
}
