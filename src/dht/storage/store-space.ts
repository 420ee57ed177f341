/**
 * Counts the used space of the record store, and decides whether a write fits. Pure.
 *
 * | record                          | space    | when it is full                        |
 * | ------------------------------- | -------- | -------------------------------------- |
 * | certificate, roster entry, head | reserved | the write is refused                   |
 * | result (`isEvictable`)          | shared   | old results are deleted (eviction.ts)  |
 * | trace (also `isCharged`)        | shared   | as for results, in turn with them      |
 * | any other                       | shared   | the same; refused if no result is left |
 *
 * The space of results counts as free for all other records, so results never prevent a `put`.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Rule, Rules } from '../rules.ts';
import type { LedgerEntry } from './charge-ledger.ts';
import { type EvictableRecord, EvictableTotals, type WriterTotal } from './evictable.ts';
import { Quota, type QuotaLimits } from './quota.ts';
import { viewStored } from './stored-record.ts';

/** Used part from which on old results are no longer copied, and operators are warned. */
const NEARLY_FULL = 0.8;
/** Free part below which old results are deleted in the background. */
const MIN_FREE = 1 / 64;
/** Part of a writer's results that is deleted in one round. */
export const EVICTED_PART = 1 / 10;

export interface RoomLimits extends QuotaLimits {
  readonly reserved: QuotaLimits;
}

/** The use of the shared space. */
export interface Fullness {
  /** Used part of the bytes or of the records, whichever is larger, from 0 to 1. */
  readonly part: number;
  /** The writer with most results. */
  readonly largest: WriterTotal | undefined;
}

export interface Write {
  readonly rule: Rule;
  readonly writers: readonly PeerId[];
  /** The stored record before and after the write. */
  readonly before: Uint8Array | undefined;
  readonly after: Uint8Array;
}

/** The two quotas of one record store, and the totals of its results. */
export class StoreSpace {
  readonly #limits: RoomLimits;
  readonly #rules: Rules;
  readonly #shared: Quota;
  readonly #reserved: Quota;
  readonly #evictable = new EvictableTotals();

  constructor(limits: RoomLimits, rules: Rules) {
    this.#limits = limits;
    this.#rules = rules;
    this.#shared = new Quota(limits);
    this.#reserved = new Quota(limits.reserved, 'reserved');
  }

  get bytes(): number {
    return this.#shared.bytes + this.#reserved.bytes;
  }

  get records(): number {
    return this.#shared.records + this.#reserved.records;
  }

  get evictable(): EvictableTotals {
    return this.#evictable;
  }

  get fullness(): Fullness {
    const { maxBytes, maxRecords } = this.#limits;
    const part = Math.max(this.#shared.bytes / maxBytes, this.#shared.records / maxRecords);
    return { part, largest: this.#evictable.largest() };
  }

  /** Whether results older than a day are no longer copied. */
  get isNearlyFull(): boolean {
    return this.fullness.part >= NEARLY_FULL;
  }

  /** Whether a write fits, if necessary after results were deleted. */
  get hasRoom(): boolean {
    return this.fullness.part < 1 || this.#evictable.total.records > 0;
  }

  /**
   * Whether results should be deleted now, so that no later write has to wait for it. Only if one
   * round frees enough: otherwise every write would start another.
   */
  get needsEviction(): boolean {
    const { part, largest } = this.fullness;
    if (part <= 1 - MIN_FREE || largest === undefined) return false;
    const { maxBytes, maxRecords } = this.#limits;
    const { records, bytes } = this.#evictable.total;
    const gone = largest.records * EVICTED_PART;
    return gone > MIN_FREE * maxRecords || (gone / records) * bytes > MIN_FREE * maxBytes;
  }

  /**
   * Reserves the space for a write. After the write, `written` must be called.
   * @returns a function that releases the space if the write fails.
   * @throws BAD_MESSAGE as `Quota.take`.
   */
  take({ rule, writers, before, after }: Write): () => void {
    const bytes = after.length - (before?.length ?? 0);
    const records = before === undefined ? 1 : 0;
    if (this.#isReserved(after)) return this.#reserved.take({ writers, bytes, records });
    const { isEvictable, isCharged } = rule.namespace;
    const payers = isEvictable === true && isCharged !== true ? [] : writers;
    // Otherwise a writer could fill the store with traces, each of which could be deleted.
    const evictable = isCharged
      ? this.#evictable.totalWithout(rule.namespace.name)
      : this.#evictable.total;
    return this.#shared.take({ writers: payers, bytes, records }, evictable);
  }

  /** To be called after each write. */
  written({ before, after }: Pick<Write, 'before' | 'after'>): void {
    const [old, now] = [before && this.evictableOf(before), this.evictableOf(after)];
    if (old !== undefined) this.#evictable.remove(old);
    if (now !== undefined) this.#evictable.add(now);
  }

  /** The charge of a write that has to outlast a restart, because its record is never evicted. */
  lastingCharge({ rule, writers: [writer], before, after }: Write): LedgerEntry | undefined {
    const bytes = after.length - (before?.length ?? 0);
    if (writer === undefined || bytes === 0 || rule.namespace.isEvictable === true)
      return undefined;
    const quota = this.#isReserved(after) ? 'reserved' : 'total';
    return { quota, writer, bytes, records: before === undefined ? 1 : 0 };
  }

  /** Counts a writer's charges of earlier runs. */
  restore({ quota, writer, ...held }: LedgerEntry): void {
    (quota === 'reserved' ? this.#reserved : this.#shared).restore(writer, held);
  }

  /** Counts a record of an earlier run. */
  found(raw: Uint8Array): void {
    this.#quotaOf(raw).adjust(raw.length, 1);
    this.written({ before: undefined, after: raw });
  }

  /** To be called after each deletion. */
  removed(raw: Uint8Array): void {
    const old = this.evictableOf(raw);
    if (old !== undefined) this.#evictable.remove(old);
    const stored = viewStored(raw);
    const isCharged = stored && this.#ruleOf(stored.key)?.namespace.isCharged === true;
    const writers = isCharged ? (old?.writers ?? []) : [];
    this.#quotaOf(raw).release({ writers, bytes: raw.length, records: 1 });
  }

  /** @returns undefined for a record that must not be deleted. */
  evictableOf(raw: Uint8Array): EvictableRecord | undefined {
    const stored = viewStored(raw);
    const rule = stored && this.#ruleOf(stored.key);
    if (stored === undefined || rule?.namespace.isEvictable !== true) return undefined;
    const writers = rule.namespace.writers?.(rule.suffix, stored.value) ?? [];
    const namespace = rule.namespace.name;
    return { namespace, writers, bytes: raw.length, arrivedMs: stored.arrivedMs };
  }

  /**
   * Whether a copy was probably deleted here, because it is older than all remaining results of its
   * writers. Holders that have not deleted it yet would otherwise bring it back again and again.
   */
  wasEvicted({ namespace, writers, arrivedMs }: Omit<EvictableRecord, 'bytes'>): boolean {
    if (!this.isNearlyFull) return false;
    const oldest = writers.map((writer) => this.#evictable.of(namespace, writer).oldestMs);
    return oldest.length > 0 && oldest.every((ms) => Number.isFinite(ms) && arrivedMs < ms);
  }

  #quotaOf(raw: Uint8Array): Quota {
    return this.#isReserved(raw) ? this.#reserved : this.#shared;
  }

  #isReserved(raw: Uint8Array): boolean {
    const stored = viewStored(raw);
    const rule = stored && this.#ruleOf(stored.key);
    return stored !== undefined && rule?.namespace.isReserved?.(stored.value) === true;
  }

  /** undefined for keys of namespaces that this version does not know. */
  #ruleOf(key: Uint8Array): Rule | undefined {
    try {
      return this.#rules.of(key);
    } catch {
      return undefined;
    }
  }
}

/** Whether a write was refused because its writers have used up their quota. */
export const isWriterLimit = (thrown: unknown): boolean => quotaOf(thrown).startsWith('writer');

/** Whether a write was refused because the shared space is full. Deleting results then helps. */
export const isStoreFull = (thrown: unknown): boolean => quotaOf(thrown).startsWith('total');

const quotaOf = (thrown: unknown): string =>
  thrown instanceof BzzzError ? String(thrown.details.quota) : '';
