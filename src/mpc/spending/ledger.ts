/**
 * One host's record of what a key has spent: a sliding window log with a running sum for each
 * account. Ledgers merge as grow-only sets, and an entry leaves only when it expires. Pure and
 * synchronous. All times are on this host's monotonic clock.
 * @module
 */
import type { Charge, Payment } from '../policy/rule-sets.ts';

export interface Entry {
  readonly account: string;
  /** The payment. */
  readonly id: string;
  readonly amount: bigint;
  readonly until: number;
}

interface Row extends Entry {
  /** The position in this ledger's log. */
  readonly serial: number;
}

/** A charge for which its total has no room. */
export interface Excess extends Charge {
  readonly left: bigint;
}

/** The entries that a payment needs, or the totals that refuse it. */
export type Plan =
  { readonly entries: readonly Entry[] } | { readonly exceeded: readonly Excess[] };

/**
 * A known entry is extended only by more than this. Its expiry travels as a duration and so moves a
 * little with each message, which would otherwise make hosts pass it back and forth forever.
 */
const DRIFT_MS = 5_000;

const entryKey = ({ account, id }: Pick<Entry, 'account' | 'id'>): string => `${account}/${id}`;

/** Binary search for the first row that passes a test, which all later rows must pass too. */
function firstIndex(rows: readonly Row[], test: (row: Row) => boolean): number {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (test(rows[middle] as Row)) high = middle;
    else low = middle + 1;
  }
  return low;
}

export class Ledger {
  readonly #rows = new Map<string, Row>();
  readonly #sums = new Map<string, bigint>();
  #byExpiry: Row[] = [];
  /** By serial. It also has rows that were replaced or have expired, until it is compacted. */
  #log: Row[] = [];
  #serial = 0;
  readonly #onChange: (key: string, growth: number) => void;

  /** @param onChange is called for each entry that is added (1) or removed (-1). A change is both. */
  constructor(onChange: (key: string, growth: number) => void = () => {}) {
    this.#onChange = onChange;
  }

  get(key: string): Entry | undefined {
    return this.#rows.get(key);
  }

  /** The position of the latest change in the log. */
  get end(): number {
    return this.#serial;
  }

  /** The first and the last time at which an entry expires. Undefined if there is none. */
  get expiries(): { readonly first: number; readonly last: number } | undefined {
    const [first, last] = [this.#byExpiry[0], this.#byExpiry.at(-1)];
    return first && last && { first: first.until, last: last.until };
  }

  spent(account: string, now: number): bigint {
    this.expire(now);
    return this.#sums.get(account) ?? 0n;
  }

  /** Adds an entry. Of two entries for one payment, the larger amount and the later expiry count. */
  merge({ account, id, amount, until }: Entry): void {
    const known = this.#rows.get(entryKey({ account, id }));
    if (known && amount <= known.amount && until <= known.until + DRIFT_MS) return;
    const row = {
      account,
      id,
      amount: known && known.amount > amount ? known.amount : amount,
      until: Math.max(until, known?.until ?? until),
      serial: ++this.#serial,
    };
    if (known) {
      const from = firstIndex(this.#byExpiry, (other) => other.until >= known.until);
      this.#byExpiry.splice(this.#byExpiry.indexOf(known, from), 1);
      this.#remove(known);
    }
    const position = firstIndex(this.#byExpiry, (other) => other.until > row.until);
    this.#byExpiry.splice(position, 0, row);
    this.#log.push(row);
    this.#rows.set(entryKey(row), row);
    this.#sums.set(account, (this.#sums.get(account) ?? 0n) + row.amount);
    this.#onChange(entryKey(row), 1);
  }

  /**
   * Chooses a rule of each set for a payment, and changes nothing. A rule under which the payment
   * already counts comes first, so that all hosts follow the requester's choice.
   */
  plan({ id, choices }: Payment, now: number): Plan {
    const countedFor = ({ total: { account } }: Charge): bigint =>
      this.#rows.get(entryKey({ account, id }))?.amount ?? 0n;
    const excessOf = (charge: Charge): readonly Excess[] => {
      const others = this.spent(charge.total.account, now) - countedFor(charge);
      const left = others < charge.total.most ? charge.total.most - others : 0n;
      return charge.amount > left ? [{ ...charge, left }] : [];
    };
    const isCounted = (charges: readonly Charge[]): boolean => charges.some(countedFor);
    const entries: Entry[] = [];
    for (const rules of choices) {
      const fitting = rules.filter((charges) => charges.flatMap(excessOf).length === 0);
      const chosen = fitting.find(isCounted) ?? fitting[0];
      if (chosen === undefined) return { exceeded: rules.flat().flatMap(excessOf) };
      for (const { total, amount } of chosen.filter(({ amount }) => amount > 0n))
        entries.push({ account: total.account, id, amount, until: now + total.periodMs });
    }
    return { entries };
  }

  /**
   * Returns up to `count` entries that were added or changed after a position in the log.
   * @returns also the position from which to continue, and whether the log ends there.
   */
  since(
    position: number,
    count: number,
  ): { readonly entries: readonly Entry[]; readonly position: number; readonly isEnd: boolean } {
    const start = firstIndex(this.#log, ({ serial }) => serial > position);
    const page = this.#log.slice(start, start + count);
    return {
      entries: page.filter((row) => this.#isCurrent(row)),
      position: page.at(-1)?.serial ?? position,
      isEnd: start + count >= this.#log.length,
    };
  }

  expire(now: number): void {
    const count = firstIndex(this.#byExpiry, ({ until }) => until > now);
    for (const row of this.#byExpiry.splice(0, count)) this.#remove(row);
    if (this.#log.length > 2 * this.#rows.size)
      this.#log = this.#log.filter((row) => this.#isCurrent(row));
  }

  /** Removes the entries of all other accounts, and returns whether there were any. */
  retain(accounts: { has(account: string): boolean }): boolean {
    if (this.#sums.keys().every((account) => accounts.has(account))) return false;
    for (const row of this.#byExpiry) if (!accounts.has(row.account)) this.#remove(row);
    this.#byExpiry = this.#byExpiry.filter((row) => this.#isCurrent(row));
    return true;
  }

  #isCurrent(row: Row): boolean {
    return this.#rows.get(entryKey(row)) === row;
  }

  #remove(row: Row): void {
    const sum = (this.#sums.get(row.account) ?? 0n) - row.amount;
    if (sum === 0n) this.#sums.delete(row.account);
    else this.#sums.set(row.account, sum);
    this.#rows.delete(entryKey(row));
    this.#onChange(entryKey(row), -1);
  }
}
