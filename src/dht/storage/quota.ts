/**
 * Limits how much of the record store each writer can fill. Pure.
 *
 * A writer may store as much as is still free (dynamic thresholds; Choudhury and Hahne, 1998). One
 * writer that floods the store can fill half of it, two can fill a third each, and there is always
 * space left for another. The number of writers need not be known.
 *
 * Unsigned records of this node itself count against no writer. They only reduce the free space.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/** The limit that a write exceeded, for the error's details. */
type QuotaKind = `${QuotaName | 'writer'}${'Bytes' | 'Records'}`;
/** The quota for all records, or the one for those that the cluster cannot do without. */
export type QuotaName = 'total' | 'reserved';

export interface QuotaLimits {
  readonly maxBytes: number;
  readonly maxRecords: number;
}

/** The change of the used space by one write. */
export interface Charge {
  /** The writers that the record names, or the peer that sent it; empty for this node itself. */
  readonly writers: readonly string[];
  /** Negative if a smaller value replaces a larger one. */
  readonly bytes: number;
  /** 1 for a new record, 0 for a new value of an existing one. */
  readonly records: 0 | 1;
}

interface Held {
  readonly bytes: number;
  readonly records: number;
}

const NOTHING: Held = { bytes: 0, records: 0 };

/** The used space, in total and by writer. */
export class Quota {
  readonly #limits: QuotaLimits;
  readonly #writers = new Map<string, Held>();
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

  /** Sets what a writer was charged in earlier runs. The total is counted by `adjust`. */
  restore(writer: string, { bytes, records }: Held): void {
    this.#writers.set(writer, { bytes, records });
  }

  /** The space that `writer` has taken. */
  heldBy(writer: string): Held {
    return this.#writers.get(writer) ?? NOTHING;
  }

  /**
   * Reserves the space for a write. A record of several writers is refused only if all of them are
   * at their limits. Otherwise one of them could keep the others from writing their common records.
   * @param evictable space of records that can be deleted, which counts as free for the writers.
   * @returns a function that releases the space.
   * @throws BAD_MESSAGE with `details.refusal` `quota` and `details.quota`.
   */
  take(charge: Charge, evictable: Held = NOTHING): () => void {
    const { maxBytes, maxRecords } = this.#limits;
    const { bytes, records } = this.#total;
    if (charge.bytes > 0 && bytes + charge.bytes > maxBytes) {
      throw exceeded(`${this.#name}Bytes`, `the record store is full: ${maxBytes} bytes`);
    }
    if (charge.records > 0 && records + 1 > maxRecords) {
      throw exceeded(`${this.#name}Records`, `the record store is full: ${maxRecords} records`);
    }
    const payers = this.#payers(charge, evictable);
    this.#add(payers, charge, 1);
    return () => this.#add(payers, charge, -1);
  }

  /** Gives the space of a deleted record back, also to the writers that it was charged to. */
  release(charge: Charge): void {
    this.#add(charge.writers, charge, -1);
  }

  /** Changes the total without charging a writer: for records found at the start. */
  adjust(bytes: number, records: number): void {
    this.#total = { bytes: this.#total.bytes + bytes, records: this.#total.records + records };
  }

  /** The writers that are below their limits. They share the charge. */
  #payers({ writers, bytes, records }: Charge, evictable: Held): readonly string[] {
    if (writers.length === 0 || (bytes <= 0 && records === 0)) return writers;
    const free = {
      bytes: this.#limits.maxBytes - this.#total.bytes + evictable.bytes - bytes,
      records: this.#limits.maxRecords - this.#total.records + evictable.records - records,
    };
    let met: QuotaKind = 'writerBytes';
    const payers = writers.filter((writer) => {
      const held = this.heldBy(writer);
      const fits = held.bytes + bytes <= free.bytes;
      met = fits ? 'writerRecords' : 'writerBytes';
      return fits && held.records + records <= free.records;
    });
    if (payers.length > 0) return payers;
    const unit = met === 'writerBytes' ? 'bytes' : 'records';
    const [writer = ''] = writers;
    const held = this.heldBy(writer)[unit];
    throw exceeded(
      met,
      `no more records of ${writer} fit here: it has ${held} ${unit}, ${free[unit]} are free`,
    );
  }

  #add(payers: readonly string[], { bytes, records }: Charge, sign: 1 | -1): void {
    this.adjust(sign * bytes, sign * records);
    for (const writer of payers) {
      const held = this.heldBy(writer);
      this.#writers.set(writer, {
        bytes: Math.max(0, held.bytes + (sign * bytes) / payers.length),
        records: Math.max(0, held.records + (sign * records) / payers.length),
      });
    }
  }
}

const exceeded = (quota: QuotaKind, message: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', message, {
    why: 'this host keeps a limited number of records',
    hint: 'nothing to do: signatures go on; `bzzz status` says how full it is, and who wrote most',
    details: { refusal: 'quota', quota },
  });
