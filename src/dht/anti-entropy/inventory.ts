/**
 * The records on this node's disk, as anti-entropy sees them: the index of the *datastore*, which
 * has the replicas that this node serves, and the records that are only in the *journal*, which has
 * its own writes.
 *
 * Comparing indexes cannot detect a replica that was damaged, or became invalid, after it was
 * indexed. *Scrubbing* does: each pass reads and validates another slice of the datastore.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import { RANGES } from '../../base/reconciliation.ts';
import type { OutgoingRecord } from '../kad/peer-requests.ts';
import type { Replicas } from '../kad/replicas.ts';
import type { Rules } from '../rules.ts';
import type { Journal } from '../storage/journal.ts';
import type { LocalReplicas } from '../storage/local-replicas.ts';
import { entryOf, type IndexEntry, keyOf, type RecordIndex } from '../storage/record-index.ts';
import type { ValidatingDatastore } from '../storage/validating-datastore.ts';

export interface InventoryDeps extends Env {
  readonly datastore: ValidatingDatastore;
  readonly journal: Journal;
  readonly own: LocalReplicas;
  readonly replicas: Replicas;
  readonly rules: Rules;
}

/**
 * Assumed age of a record that is only in the journal. The age is sent with the record, and a
 * member whose store is full may reject a record this old.
 */
export const ASSUMED_AGE_MS = 24 * 3_600_000;
/** A pass scrubs this part of the store, so that hourly passes cover all of it in a week. */
const SCRUBBED_PART = 1 / 168;
const MIN_SCRUBBED = 64;
/** Local work pauses this long after a batch of records. */
const PAUSE_MS = 20;
const VALIDATED_BATCH = 32;
const SCANNED_BATCH = 512;
/** The number of writes after which the journal's index is pruned, to bound its memory. */
const PRUNE_AFTER = 1_024;

export class Inventory {
  readonly #deps: InventoryDeps;
  #isJournalScanned = false;
  /** The next range to scrub. It starts at random, so that restarts favor no range. */
  #cursor: number;

  constructor(deps: InventoryDeps) {
    this.#deps = deps;
    this.#cursor = deps.random.bytes(1)[0] ?? 0;
    let writes = 0;
    deps.journal.onStored(() => {
      if (++writes % PRUNE_AFTER !== 0) return;
      deps.datastore.index().then(
        (index) => this.#prune(index),
        // If the startup scan failed, every write to the datastore reports that.
        () => {},
      );
    });
  }

  /**
   * Returns a range's records that are only in the journal. If the store is nearly full, records
   * that may be evicted are left out. The members that received such a record either replicate it
   * themselves or have evicted it on purpose.
   */
  journalled(range: number): readonly IndexEntry[] {
    const { journal, datastore } = this.#deps;
    const entries = journal.unserved.range(range);
    if (entries.length === 0 || !datastore.space.isNearlyFull) return [...entries];
    return entries.filter((entry) => !this.isEvictable(entry));
  }

  isEvictable(entry: IndexEntry): boolean {
    return this.#deps.rules.of(keyOf(entry)).namespace.isEvictable === true;
  }

  /**
   * Copies records from the journal to the datastore, if this node should hold them or serves
   * another value of them. Only the first call reads the whole journal.
   * @returns the copied records.
   * @throws DISK_FAILED.
   */
  async settle(
    shouldHold: (entry: IndexEntry) => boolean,
    signal: AbortSignal,
  ): Promise<ReadonlySet<IndexEntry>> {
    const { datastore, journal, replicas, clock } = this.#deps;
    const index = await datastore.index();
    if (!this.#isJournalScanned) await this.#scanJournal(index, signal);
    this.#prune(index);
    const copied = new Set<IndexEntry>();
    let count = 0;
    for (let range = 0; range < RANGES; range++) {
      for (const entry of this.journalled(range)) {
        if (signal.aborted) return copied;
        if (!shouldHold(entry) && !index.hasKeyOf(entry)) continue;
        const key = keyOf(entry);
        const value = await journal.read(key);
        if (value !== undefined && (await replicas.storeOwn(key, value))) copied.add(entry);
        if (value === undefined || copied.has(entry)) journal.unserved.remove(entry);
        if (++count % VALIDATED_BATCH === 0) await pause(clock, PAUSE_MS, signal);
      }
    }
    return copied;
  }

  /**
   * Reads and validates a record for sending.
   * @returns undefined if it is gone, invalid, or about to be evicted.
   * @throws DISK_FAILED.
   */
  async read(entry: IndexEntry): Promise<OutgoingRecord | undefined> {
    const { own, datastore, journal } = this.#deps;
    const key = keyOf(entry);
    if (await datastore.isAboutToBeEvicted(key)) return undefined;
    const value = await own.read(key);
    if (value !== undefined)
      return { key, value, ageMs: Math.floor((await datastore.ageOf(key)) ?? ASSUMED_AGE_MS) };
    journal.unserved.remove(entry);
    await datastore.verify(key);
    return undefined;
  }

  /**
   * Validates the next slice of the datastore, and replaces bad replicas.
   * @returns the ranges that it covered.
   * @throws DISK_FAILED.
   */
  async scrub(signal: AbortSignal): Promise<readonly number[]> {
    const { datastore, journal, clock } = this.#deps;
    const index = await datastore.index();
    const wanted = Math.max(MIN_SCRUBBED, (index.size + journal.unserved.size) * SCRUBBED_PART);
    const ranges: number[] = [];
    for (let count = 0; count < wanted && ranges.length < RANGES;) {
      for (const entry of [...index.range(this.#cursor)]) {
        if (signal.aborted) return ranges;
        // A record that was evicted in the meantime must not be restored.
        if (!index.has(entry)) continue;
        const key = keyOf(entry);
        if (!(await datastore.verify(key))) await this.#restore(key, signal);
        if (++count % VALIDATED_BATCH === 0) await pause(clock, PAUSE_MS, signal);
      }
      // The caller offers the journal's records in these ranges again, which is work too.
      count += journal.unserved.range(this.#cursor).length;
      ranges.push(this.#cursor);
      this.#cursor = (this.#cursor + 1) % RANGES;
    }
    return ranges;
  }

  /** If this fails, the record stays out of the index, so its other holders send it later. */
  async #restore(key: Uint8Array, signal: AbortSignal): Promise<void> {
    const { journal, replicas, log } = this.#deps;
    const own = await journal.read(key);
    if (own !== undefined && (await replicas.storeOwn(key, own))) return;
    for (const peer of replicas.candidates(key).slice(0, replicas.sizes().replicas)) {
      try {
        const replica = await replicas.fetch(peer, key, signal);
        if (replica.kind === 'valid' && (await replicas.storeOwn(key, replica.value))) return;
      } catch (thrown) {
        log.debug({ peer, error: errorText(thrown) }, 'failed to fetch a replica of a record');
      }
    }
  }

  async #scanJournal(index: RecordIndex, signal: AbortSignal): Promise<void> {
    const { journal, clock } = this.#deps;
    let count = 0;
    for await (const [key, value] of journal.entries()) {
      if (signal.aborted) return;
      const entry = entryOf(key, value);
      // An entry that is already there comes from a write since the start, and may be newer.
      if (!index.has(entry) && !journal.unserved.hasKeyOf(entry)) journal.unserved.set(entry);
      if (++count % SCANNED_BATCH === 0) await pause(clock, PAUSE_MS, signal);
    }
    this.#isJournalScanned = true;
  }

  /** Forgets the journal's records that the datastore has too. */
  #prune(index: RecordIndex): void {
    const { unserved } = this.#deps.journal;
    for (let range = 0; range < RANGES; range++) {
      const served = unserved.range(range).filter((entry) => index.has(entry));
      for (const entry of served) unserved.remove(entry);
    }
  }
}
