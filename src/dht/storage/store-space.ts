/**
 * Space accounting for the record store: tracks usage and decides whether a write fits. Pure. The
 * capacity is split into two quotas, and a record's namespace determines which one applies.
 * *Reserved* records are those that the cluster needs to function, such as key certificates and
 * membership entries. A *result* is a published signature, and a *trace* is a member's record of a
 * finished protocol run. Traces are *charged*: they count against their writer's limit, and results
 * do not.
 *
 * | record                                | quota    | when the quota is full                    |
 * | ------------------------------------- | -------- | ----------------------------------------- |
 * | reserved record (`isReserved`)        | reserved | the write is rejected                     |
 * | result (`isEvictable`)                | shared   | old results or traces are evicted         |
 * | trace (`isEvictable` and `isCharged`) | shared   | the same                                  |
 * | any other                             | shared   | the same; rejected if none are evictable  |
 *
 * Eviction takes from the writer and namespace with the most evictable records (eviction.ts). The
 * space of results counts as free for all other records, so results never make a `put` fail. A pack
 * counts as the results that it contains.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Rule, Rules } from '../rules.ts';
import type { LedgerEntry } from './charge-ledger.ts';
import { type EvictableRecord, EvictableTotals, type WriterTotal } from './evictable.ts';
import { Quota, type QuotaLimits } from './quota.ts';
import { type StoredRecord, viewStored } from './stored-record.ts';

/** Above this used fraction, old results are no longer replicated and operators are warned. */
const NEARLY_FULL = 0.8;
/** Below this free fraction, eviction starts in the background. */
const MIN_FREE = 1 / 64;
/** The fraction of a writer's evictable records that one eviction deletes. */
export const EVICTED_PART = 1 / 10;

export interface CapacityLimits extends QuotaLimits {
  readonly reserved: QuotaLimits;
}

/** The usage of the shared quota. */
export interface Fullness {
  /** The used fraction (0 to 1) of the bytes or of the records, whichever is larger. */
  readonly part: number;
  /** The writer with the most evictable records. */
  readonly largest: WriterTotal | undefined;
}

export interface Write {
  readonly rule: Rule;
  readonly writers: readonly PeerId[];
  /** The stored record before and after the write. */
  readonly before: Uint8Array | undefined;
  readonly after: Uint8Array;
}

/** A stored record of a known namespace. */
interface Parsed {
  readonly stored: StoredRecord;
  readonly rule: Rule;
  readonly bytes: number;
}

export class StoreSpace {
  readonly #limits: CapacityLimits;
  readonly #rules: Rules;
  readonly #shared: Quota;
  readonly #reserved: Quota;
  readonly #evictable = new EvictableTotals();

  constructor(limits: CapacityLimits, rules: Rules) {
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

  /** If true, results older than a day are no longer replicated. */
  get isNearlyFull(): boolean {
    return this.fullness.part >= NEARLY_FULL;
  }

  /** Whether a write can fit, after an eviction if necessary. */
  get hasCapacity(): boolean {
    return this.fullness.part < 1 || this.#evictable.total.records > 0;
  }

  /**
   * Whether to evict ahead of time, so that later writes need not wait. This is true only if one
   * eviction would free at least `MIN_FREE`. Otherwise every write would trigger another eviction.
   */
  get needsEviction(): boolean {
    const { part, largest } = this.fullness;
    if (part <= 1 - MIN_FREE || largest === undefined) return false;
    const { maxBytes, maxRecords } = this.#limits;
    const { records, bytes } = this.#evictable.total;
    const evicted = largest.records * EVICTED_PART;
    return evicted > MIN_FREE * maxRecords || (evicted / records) * bytes > MIN_FREE * maxBytes;
  }

  /**
   * Reserves space for a write. Call `written` after the write.
   * @returns a function that releases the space if the write fails.
   * @throws the same errors as `Quota.reserve`.
   */
  reserve({ rule, writers, before, after }: Write): () => void {
    const bytes = after.length - (before?.length ?? 0);
    const records = before === undefined ? countOf(rule) : 0;
    if (isReserved(this.parse(after))) return this.#reserved.reserve({ writers, bytes, records });
    const { isEvictable, isCharged } = rule.namespace;
    const payers = isEvictable === true && isCharged !== true ? [] : writers;
    // Evictable records normally count as free space. For a charged write, exclude those in the
    // write's own namespace, or one writer could fill the store with them.
    const evictable = isCharged
      ? this.#evictable.totalWithout(rule.namespace.name)
      : this.#evictable.total;
    return this.#shared.reserve({ writers: payers, bytes, records }, evictable);
  }

  /** Call after each write. */
  written({ before, after }: Pick<Write, 'before' | 'after'>): void {
    const [old, now] = [before && this.evictableOf(before), this.evictableOf(after)];
    if (old !== undefined) this.#evictable.remove(old);
    if (now !== undefined) this.#evictable.add(now);
  }

  /**
   * Returns the quota usage that this write adds for its writer, to be saved across restarts.
   * Undefined for evictable records.
   */
  persistentCharge({ rule, writers: [writer], before, after }: Write): LedgerEntry | undefined {
    const bytes = after.length - (before?.length ?? 0);
    if (writer === undefined || bytes === 0 || rule.namespace.isEvictable === true)
      return undefined;
    const quota = isReserved(this.parse(after)) ? 'reserved' : 'total';
    return { quota, writer, bytes, records: before === undefined ? 1 : 0 };
  }

  /** Restores a writer's usage from earlier runs. */
  restore({ quota, writer, ...held }: LedgerEntry): void {
    (quota === 'reserved' ? this.#reserved : this.#shared).restore(writer, held);
  }

  /** Returns undefined if the record is malformed or its namespace is unknown. */
  parse(raw: Uint8Array): Parsed | undefined {
    const stored = viewStored(raw);
    const rule = stored && this.#rules.find(stored.key);
    return stored && rule && { stored, rule, bytes: raw.length };
  }

  /** Counts a record found during the startup scan. */
  found(raw: Uint8Array, parsed: Parsed | undefined): void {
    this.#quotaOf(parsed).adjust(raw.length, countOf(parsed?.rule));
    const record = asEvictable(parsed);
    if (record !== undefined) this.#evictable.add(record);
  }

  /** Call after each deletion. */
  removed(raw: Uint8Array): void {
    const parsed = this.parse(raw);
    const old = asEvictable(parsed);
    if (old !== undefined) this.#evictable.remove(old);
    const writers = parsed?.rule.namespace.isCharged === true ? (old?.writers ?? []) : [];
    this.#quotaOf(parsed).release({ writers, bytes: raw.length, records: countOf(parsed?.rule) });
  }

  /** Returns undefined if the record is not evictable. */
  evictableOf(raw: Uint8Array): EvictableRecord | undefined {
    return asEvictable(this.parse(raw));
  }

  /**
   * Whether this store has probably evicted a record already. This is assumed if the record is
   * older than all stored records of its writers. Such a record is rejected, or members that still
   * have it would keep sending it back.
   */
  wasEvicted(rule: Rule, writers: readonly PeerId[], arrivedMs: number): boolean {
    if (!this.isNearlyFull) return false;
    const namespace = evictedAs(rule);
    const oldest = writers.map((writer) => this.#evictable.of(namespace, writer).oldestMs);
    return oldest.length > 0 && oldest.every((ms) => Number.isFinite(ms) && arrivedMs < ms);
  }

  #quotaOf(parsed: Parsed | undefined): Quota {
    return isReserved(parsed) ? this.#reserved : this.#shared;
  }
}

const isReserved = (parsed: Parsed | undefined): boolean =>
  parsed?.rule.namespace.isReserved?.(parsed.stored.value) === true;

function asEvictable(parsed: Parsed | undefined): EvictableRecord | undefined {
  if (parsed?.rule.namespace.isEvictable !== true) return undefined;
  const { stored, rule, bytes } = parsed;
  const writers = rule.namespace.writers?.(rule.suffix, stored.value) ?? [];
  const { arrivedMs } = stored;
  return { namespace: evictedAs(rule), writers, bytes, records: countOf(rule), arrivedMs };
}

const countOf = (rule: Rule | undefined): number =>
  rule?.namespace.packing?.count(rule.suffix) ?? 1;

/** Packs and single records share one order of eviction, so that neither outlives the other. */
const evictedAs = ({ namespace }: Rule): string => namespace.packing?.of ?? namespace.name;

/** Whether a write was rejected because its writers are over quota. */
export const isWriterLimit = (thrown: unknown): boolean => quotaOf(thrown).startsWith('writer');

/**
 * Whether a write was rejected because the shared quota is full, in which case eviction can help.
 */
export const isStoreFull = (thrown: unknown): boolean => quotaOf(thrown).startsWith('total');

const quotaOf = (thrown: unknown): string =>
  thrown instanceof BzzzError ? String(thrown.details.quota) : '';
