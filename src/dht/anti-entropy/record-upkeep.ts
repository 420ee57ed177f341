/**
 * Checks stored records in the background: asks the members that should hold a record for it, and
 * copies it to those that do not have it. The parts of background.ts call it.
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
  /** Retries records that still lack copies. */
  readonly replicator: () => Replicator;
  /** Time limit for one record. */
  readonly timeoutMs: number;
  /** Returns undefined, or while the network is not used, a promise that lasts until it is. */
  readonly networkBack: () => Promise<void> | undefined;
  /** Called for each record that still lacks copies after an attempt. */
  readonly missed: () => void;
}

/** Records of the guard in one slice of a pass. */
const SLICE = 32;
/** Records of the journal in one slice. Most are in the guard as well, and are then skipped. */
const JOURNAL_SLICE = 128;
/** The position of a pass within the journal. Positions in the guard begin with `/`. */
const JOURNAL = 'journal';
/** Assumed age of a record that only the journal has. Full stores may refuse such old records. */
const LONG_AGO_MS = 24 * 3_600_000;

/** Works through all records in slices, or checks single ones. */
export class RecordUpkeep {
  readonly #deps: RecordUpkeepDeps;
  /** The rest of the journal in the present pass. */
  #journalRest: AsyncGenerator<readonly Uint8Array[]> | undefined;
  /** Whether the present pass was interrupted, because the network was no longer used. */
  #isInterrupted = false;

  constructor(deps: RecordUpkeepDeps) {
    this.#deps = deps;
  }

  /**
   * Completes the copies of a record.
   * @param journalledMs age that is assumed for a record that only the journal has.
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
   * Completes the copies of the records in one slice of a pass. A pass begins with the records that
   * only the journal has. If the network was not used for some time, it begins again.
   * @param from `''` at the beginning of a pass, then the result of the previous slice.
   * @returns undefined after the last slice.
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
   * Lists the records that are in the journal but not in the guard. In a nearly full store it
   * leaves out results, because their holders either care for them or have deleted them.
   * @returns slices, which may be empty. The caller should pause between two.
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
      // A member whose store is full may have deleted it. The next pass is soon enough to ask
      // again.
      const isPatient = rule.namespace.isEvictable === true && guard.space.isNearlyFull;
      const made = await this.ensure(key, signal);
      if (made === undefined || isWhole(made)) counters.add('republished');
      else if (!isPatient) replicator().add(nameOf(rule), key, isShort(made));
    }
  }
}
