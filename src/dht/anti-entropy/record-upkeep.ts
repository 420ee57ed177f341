/**
 * Synchronizes the replicas of stored records. For each record, it reads from the members that
 * should hold it and sends the record to those that lack it. The replicator, republisher and
 * repairer all use this class.
 *
 * A node keeps records in two places: the journal has those that it wrote, and the datastore has
 * those that it serves to peers. A pass over all records covers both.
 * @module
 */

import type { Counters } from '../counters.ts';
import { type Copies, type CopiesMade, isShort, isWhole } from '../kad/copies.ts';
import { nameOf, type Rules } from '../rules.ts';
import type { Page, RecordGuard } from '../storage/guard.ts';
import type { Journal } from '../storage/journal.ts';
import type { OwnCopies } from '../storage/own-copies.ts';
import type { Replicator } from './replicate.ts';

export interface RecordUpkeepDeps {
  readonly guard: RecordGuard;
  readonly journal: Journal;
  readonly own: OwnCopies;
  readonly copies: Copies;
  readonly rules: Rules;
  readonly counters: Counters;
  /** Receives the records that are still under-replicated after an attempt. */
  readonly replicator: () => Replicator;
  /** Timeout for one record. */
  readonly timeoutMs: number;
  /**
   * While the network is suspended, returns a promise that resolves when it resumes. Otherwise
   * returns undefined.
   */
  readonly networkBack: () => Promise<void> | undefined;
  /** Called for each record that is still under-replicated after an attempt. */
  readonly missed: () => void;
}

/** Datastore records per batch. */
const SLICE = 32;
/** Journal records per batch. Most of them are also in the datastore and are skipped. */
const JOURNAL_SLICE = 128;
/** The cursor of a pass that is still reading the journal. Datastore cursors begin with `/`. */
const JOURNAL = 'journal';
/** Assumed age of a record that is only in the journal. Full stores may reject records this old. */
const LONG_AGO_MS = 24 * 3_600_000;

export class RecordUpkeep {
  readonly #deps: RecordUpkeepDeps;
  /** The journal batches that the current pass has not read yet. */
  #journalRest: AsyncGenerator<readonly Uint8Array[]> | undefined;
  /** Whether the network was suspended during the current pass. */
  #isInterrupted = false;

  constructor(deps: RecordUpkeepDeps) {
    this.#deps = deps;
  }

  /**
   * Creates the missing replicas of a record.
   * @param journalledMs the age to assume if the record is only in the journal.
   * @returns undefined if this node no longer has the record.
   */
  async ensure(
    key: Uint8Array,
    signal: AbortSignal,
    journalledMs = LONG_AGO_MS,
  ): Promise<CopiesMade | undefined> {
    const { own, copies, guard, timeoutMs } = this.#deps;
    const value = await own.read(key);
    if (value === undefined) return undefined;
    const ageMs = (await guard.ageOf(key)) ?? journalledMs;
    const made = await copies.make(key, value, { first: 'ask', ageMs }, timeoutMs, signal);
    if (!isWhole(made)) this.#deps.missed();
    return made;
  }

  /**
   * Processes one batch of a pass. A pass begins with the records that are only in the journal, and
   * it restarts if the network was suspended in the meantime.
   * @param from the cursor: `''` for the first batch, then the result of the previous call.
   * @returns the next cursor, or undefined after the last batch.
   */
  async republish(from: string, signal: AbortSignal): Promise<string | undefined> {
    const back = this.#deps.networkBack();
    const isInterrupted = this.#isInterrupted || back !== undefined;
    if (isInterrupted) {
      // An open iterator prevents LevelDB from removing deleted rows from the disk.
      await this.#journalRest?.return(undefined);
      await back;
      if (signal.aborted) return undefined;
      this.#isInterrupted = false;
    }
    const next = await this.#slice(isInterrupted ? '' : from, signal);
    return this.#isInterrupted ? JOURNAL : next;
  }

  async #slice(from: string, signal: AbortSignal): Promise<string | undefined> {
    if (from === '') this.#journalRest = this.journalled();
    if (from === '' || from === JOURNAL) {
      const slice = await this.#journalRest?.next();
      if (slice?.done === false) {
        await this.#all(slice.value, signal);
        return JOURNAL;
      }
      this.#journalRest = undefined;
    }
    const { keys, next } = await this.page(from === JOURNAL ? '' : from);
    await this.#all(keys, signal);
    return next;
  }

  page(after: string): Promise<Page> {
    return this.#deps.guard.page(after, SLICE);
  }

  /**
   * Yields the keys that are in the journal but not in the datastore. If the store is nearly full,
   * it skips evictable records, because their holders either maintain them or have evicted them.
   * @returns batches, which may be empty. The caller should pause between them.
   */
  async *journalled(): AsyncGenerator<readonly Uint8Array[]> {
    const { journal, guard, rules } = this.#deps;
    let missing: Uint8Array[] = [];
    let looked = 0;
    for await (const key of journal.keys()) {
      const hasHolders = guard.space.isNearlyFull && rules.of(key).namespace.isEvictable === true;
      if (!hasHolders && !(await guard.isStored(key))) missing.push(key);
      if (++looked < JOURNAL_SLICE) continue;
      yield missing;
      missing = [];
      looked = 0;
    }
    if (looked > 0) yield missing;
  }

  async #all(keys: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const { counters, rules, replicator, guard, networkBack } = this.#deps;
    for (const key of keys) {
      this.#isInterrupted ||= networkBack() !== undefined;
      if (signal.aborted || this.#isInterrupted) return;
      const rule = rules.of(key);
      // A member with a full store may have evicted the record, so leave the retry to the next
      // pass.
      const isPatient = rule.namespace.isEvictable === true && guard.space.isNearlyFull;
      const made = await this.ensure(key, signal);
      if (made === undefined || isWhole(made)) counters.add('republished');
      else if (!isPatient) replicator().add(nameOf(rule), key, isShort(made));
    }
  }
}
