/**
 * Synchronizes the replicas of stored records. For each record, it reads from the members that
 * should hold the record and sends it to those that lack it. Retries, periodic republishing and
 * repair after membership changes all use this class.
 *
 * A node keeps records in two places: the *journal* has those that it wrote, and the *datastore*
 * has those that it serves to peers. A *pass* over all records covers both places.
 * @module
 */

import type { Clock } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import { BATCH_RECORDS } from '../kad/replica-batches.ts';
import {
  isBelowQuorum,
  isFullyReplicated,
  type Replicas,
  type ReplicationResult,
} from '../kad/replicas.ts';
import { nameOf, type Rules } from '../rules.ts';
import type { Journal } from '../storage/journal.ts';
import type { LocalReplicas } from '../storage/local-replicas.ts';
import type { Page, ValidatingDatastore } from '../storage/validating-datastore.ts';
import type { Replicator } from './replicate.ts';

export interface ReplicaSyncDeps {
  readonly datastore: ValidatingDatastore;
  readonly journal: Journal;
  readonly own: LocalReplicas;
  readonly replicas: Replicas;
  readonly rules: Rules;
  readonly counters: Counters;
  readonly clock: Clock;
  /** Returns the retry queue for records that are still under-replicated after an attempt. */
  readonly replicator: () => Replicator;
  /** Timeout for one record. */
  readonly timeoutMs: number;
  /**
   * While the network is suspended, returns a promise that resolves when it resumes. Otherwise
   * returns undefined.
   */
  readonly untilNetworkResumes: () => Promise<void> | undefined;
  /** Called for each record that is still under-replicated after an attempt. */
  readonly onUnderReplicated: () => void;
}

/** Datastore records per batch. */
const BATCH_SIZE = 32;
/** Journal records per batch. Most of them are also in the datastore and are skipped. */
const JOURNAL_BATCH_SIZE = 128;
/** The cursor of a pass that is still reading the journal. Datastore cursors begin with `/`. */
const JOURNAL = 'journal';
/**
 * Assumed age of a record that is only in the journal. The age is sent with the record, and a
 * member whose store is full may reject a record this old.
 */
const ASSUMED_AGE_MS = 24 * 3_600_000;

export class ReplicaSync {
  readonly #deps: ReplicaSyncDeps;
  /** The journal batches that the current pass has not read yet. */
  #journalRest: AsyncGenerator<readonly Uint8Array[]> | undefined;
  /** Whether the network was suspended during the current pass. */
  #isInterrupted = false;
  /** When the current pass finished the journal and began to read the datastore. */
  #pagingSince = Number.POSITIVE_INFINITY;

  constructor(deps: ReplicaSyncDeps) {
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
    journalledMs = ASSUMED_AGE_MS,
  ): Promise<ReplicationResult | undefined> {
    const { own, replicas, datastore, timeoutMs } = this.#deps;
    const value = await own.read(key);
    if (value === undefined) return undefined;
    const ageMs = (await datastore.ageOf(key)) ?? journalledMs;
    const result = await replicas.replicate(key, value, { first: 'ask', ageMs }, timeoutMs, signal);
    if (!isFullyReplicated(result)) this.#deps.onUnderReplicated();
    return result;
  }

  /**
   * Processes one batch of a pass. A pass begins with the records that are only in the journal, and
   * it restarts if the network was suspended in the meantime.
   * @param from the cursor: `''` for the first batch, then the result of the previous call.
   * @returns the next cursor, or undefined after the last batch.
   */
  async republish(from: string, signal: AbortSignal): Promise<string | undefined> {
    const resumed = this.#deps.untilNetworkResumes();
    const isInterrupted = this.#isInterrupted || resumed !== undefined;
    if (isInterrupted) {
      // Close the iterator before waiting. While it is open, LevelDB cannot remove deleted rows
      // from disk.
      await this.#journalRest?.return(undefined);
      await resumed;
      if (signal.aborted) return undefined;
      this.#isInterrupted = false;
    }
    const next = await this.#runBatch(isInterrupted ? '' : from, signal);
    return this.#isInterrupted ? JOURNAL : next;
  }

  async #runBatch(from: string, signal: AbortSignal): Promise<string | undefined> {
    const { clock, datastore } = this.#deps;
    if (from === '') this.#journalRest = this.journalled();
    if (from === '' || from === JOURNAL) {
      const batch = await this.#journalRest?.next();
      if (batch?.done === false) {
        await this.#syncAll(batch.value, signal);
        return JOURNAL;
      }
      this.#journalRest = undefined;
      this.#pagingSince = clock.now();
    }
    const { keys, next } = await this.page(from === JOURNAL ? '' : from);
    // Leave records that arrived during this pass to the next one. Their writers are normally still
    // replicating them, and checking them would keep the pass running while the cluster is busy.
    const older = keys.filter((key) => (datastore.arrivedAt(key) ?? 0) <= this.#pagingSince);
    await this.#syncAll(older, signal);
    return next;
  }

  page(after: string): Promise<Page> {
    return this.#deps.datastore.page(after, BATCH_SIZE);
  }

  /**
   * Yields the keys that are in the journal but not in the datastore. If the store is nearly full,
   * records that may be evicted are skipped. The members that received such a record either
   * republish it themselves or have evicted it on purpose.
   * @returns batches, which may be empty. The caller should pause between them.
   */
  async *journalled(): AsyncGenerator<readonly Uint8Array[]> {
    const { journal, datastore, rules } = this.#deps;
    let missing: Uint8Array[] = [];
    let checkedCount = 0;
    for await (const key of journal.keys()) {
      const hasHolders =
        datastore.space.isNearlyFull && rules.of(key).namespace.isEvictable === true;
      if (!hasHolders && !(await datastore.isStored(key))) missing.push(key);
      if (++checkedCount < JOURNAL_BATCH_SIZE) continue;
      yield missing;
      missing = [];
      checkedCount = 0;
    }
    if (checkedCount > 0) yield missing;
  }

  /** Evictable records are synchronized together, because they can share requests. */
  async #syncAll(keys: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const { rules, untilNetworkResumes } = this.#deps;
    const isEvictable = (key: Uint8Array): boolean => rules.of(key).namespace.isEvictable === true;
    const groups = keys.filter((key) => !isEvictable(key)).map((key) => [key]);
    const evictable = keys.filter(isEvictable);
    while (evictable.length > 0) groups.push(evictable.splice(0, BATCH_RECORDS));
    for (const group of groups) {
      this.#isInterrupted ||= untilNetworkResumes() !== undefined;
      if (signal.aborted || this.#isInterrupted) return;
      await Promise.all(group.map((key) => this.#sync(key, signal)));
    }
  }

  async #sync(key: Uint8Array, signal: AbortSignal): Promise<void> {
    const { counters, rules, replicator, datastore } = this.#deps;
    const rule = rules.of(key);
    // A member with a full store may have evicted the record, so leave the retry to the next pass.
    const waitsForNextPass = rule.namespace.isEvictable === true && datastore.space.isNearlyFull;
    const result = await this.ensure(key, signal);
    if (result === undefined || isFullyReplicated(result)) counters.add('republished');
    else if (!waitsForNextPass) replicator().add(nameOf(rule), key, isBelowQuorum(result));
  }
}
