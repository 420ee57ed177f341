/**
 * Per-writer quotas for the record store, using dynamic thresholds (Choudhury and Hahne, 1998).
 * Pure.
 *
 * A writer may use at most as much space as is still free. One writer that floods the store can
 * fill half of it, two can fill a third each, and some space always remains for another writer. The
 * number of writers need not be known in advance.
 *
 * This node's own unsigned records are charged to no writer. They only reduce the free space.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { sizeText } from '../../base/size-text.ts';

/** The limit that a write exceeded, for the error's details. */
type QuotaKind = `${QuotaName | 'writer'}${'Bytes' | 'Records'}`;
/**
 * `reserved` is the quota for records that the cluster needs to function. `total` covers the rest.
 */
export type QuotaName = 'total' | 'reserved';

export interface QuotaLimits {
  readonly maxBytes: number;
  readonly maxRecords: number;
}

/** The change in used space caused by one write. */
export interface Charge {
  /**
   * The writers that the record names, or else the peer that sent it. Empty for this node's own
   * unsigned records.
   */
  readonly writers: readonly string[];
  /** Negative if a smaller value replaces a larger one. */
  readonly bytes: number;
  /** 1 for a new record, more for a new pack, and 0 for a new value of an existing record. */
  readonly records: number;
}

interface Usage {
  readonly bytes: number;
  readonly records: number;
}

const NOTHING: Usage = { bytes: 0, records: 0 };

/** Tracks the used space, in total and per writer. */
export class Quota {
  readonly #limits: QuotaLimits;
  readonly #writers = new Map<string, Usage>();
  readonly #name: QuotaName;
  #total = NOTHING;

  constructor(limits: QuotaLimits, name: QuotaName = 'total') {
    this.#limits = limits;
    this.#name = name;
  }

  get bytes(): number {
    return this.#total.bytes;
  }

  get records(): number {
    return this.#total.records;
  }

  /** Sets a writer's usage from earlier runs. The total is restored separately with `adjust`. */
  restore(writer: string, { bytes, records }: Usage): void {
    this.#writers.set(writer, { bytes, records });
  }

  usageOf(writer: string): Usage {
    return this.#writers.get(writer) ?? NOTHING;
  }

  /**
   * Reserves space for a write. A record with several writers is rejected only if all of them are
   * over quota, because one writer could otherwise block the records that it shares with others.
   * @param evictable the space used by records that may be evicted. It counts as free when the
   * writers' limits are computed.
   * @returns a function that releases the space.
   * @throws BAD_MESSAGE with `details.refusal` set to `quota`, and `details.quota`.
   */
  reserve(charge: Charge, evictable: Usage = NOTHING): () => void {
    const { maxBytes, maxRecords } = this.#limits;
    const { bytes, records } = this.#total;
    if (charge.bytes > 0 && bytes + charge.bytes > maxBytes) {
      throw exceeded(
        `${this.#name}Bytes`,
        `the record store has reached its limit of ${sizeText(maxBytes)}`,
      );
    }
    if (charge.records > 0 && records + charge.records > maxRecords) {
      throw exceeded(
        `${this.#name}Records`,
        `the record store has reached its limit of ${maxRecords} records`,
      );
    }
    const payers = this.#payers(charge, evictable);
    this.#add(payers, charge, 1);
    return () => this.#add(payers, charge, -1);
  }

  /** Returns a deleted record's space to the total and to the writers that were charged for it. */
  release(charge: Charge): void {
    this.#add(charge.writers, charge, -1);
  }

  /** Changes the total without charging a writer, for records found at startup. */
  adjust(bytes: number, records: number): void {
    this.#total = { bytes: this.#total.bytes + bytes, records: this.#total.records + records };
  }

  /** Returns the writers that are within quota. The charge is divided equally among them. */
  #payers({ writers, bytes, records }: Charge, evictable: Usage): readonly string[] {
    if (writers.length === 0 || (bytes <= 0 && records === 0)) return writers;
    const free = {
      bytes: this.#limits.maxBytes - this.#total.bytes + evictable.bytes - bytes,
      records: this.#limits.maxRecords - this.#total.records + evictable.records - records,
    };
    let exceededKind: QuotaKind = 'writerBytes';
    const payers = writers.filter((writer) => {
      const held = this.usageOf(writer);
      const fits = held.bytes + bytes <= free.bytes;
      exceededKind = fits ? 'writerRecords' : 'writerBytes';
      return fits && held.records + records <= free.records;
    });
    if (payers.length > 0) return payers;
    const unit = exceededKind === 'writerBytes' ? 'bytes' : 'records';
    const [writer = ''] = writers;
    const held = this.usageOf(writer)[unit];
    throw exceeded(
      exceededKind,
      `record quota exceeded for ${writer} (${held} ${unit} used, ${free[unit]} free)`,
    );
  }

  #add(payers: readonly string[], { bytes, records }: Charge, sign: 1 | -1): void {
    this.adjust(sign * bytes, sign * records);
    for (const writer of payers) {
      const held = this.usageOf(writer);
      this.#writers.set(writer, {
        bytes: Math.max(0, held.bytes + (sign * bytes) / payers.length),
        records: Math.max(0, held.records + (sign * records) / payers.length),
      });
    }
  }
}

const exceeded = (quota: QuotaKind, message: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', message, {
    why: 'the record store on this host has limited capacity',
    hint: 'run `bzzz status` to see the usage and the largest writer; signing is not affected',
    details: { refusal: 'quota', quota },
  });
