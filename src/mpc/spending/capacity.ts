/**
 * Limits the memory that ledgers take, by fair shares on two levels. The keys of one *group* leave at least
 * half of the free space to other groups, and one key leaves room for the others of its group.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/** One ledger's view of the capacity. */
export interface Quota {
  grow(entries: number): void;
  /** @throws BUSY if there is no room. */
  check(): void;
}

export class Capacity {
  readonly #shrink: () => void;
  readonly #byGroup = new Map<string, number>();
  readonly #byKey = new Map<string, number>();
  #free: number;

  /**
   * @param shrink removes entries that no longer count. It runs only if there is no room, so that a rule
   * that is briefly missing keeps its count.
   */
  constructor(entries: number, shrink: () => void) {
    this.#free = entries;
    this.#shrink = shrink;
  }

  /**
   * @param key its ID. Whoever makes up a key also chooses its name.
   * @param group the party that can create more such keys.
   */
  quotaOf(key: string, group: string): Quota {
    const ofKey = (): number => this.#byKey.get(key) ?? 0;
    const ofGroup = (): number => this.#byGroup.get(group) ?? 0;
    const hasRoom = (): boolean => ofKey() + ofGroup() < this.#free;
    return {
      grow: (entries) => {
        this.#byKey.set(key, ofKey() + entries);
        this.#byGroup.set(group, ofGroup() + entries);
        this.#free -= entries;
      },
      check: () => {
        if (!hasRoom()) this.#shrink();
        if (!hasRoom()) throw this.#full();
      },
    };
  }

  #full(): BzzzError {
    const [key, entries] = [...this.#byKey].reduce((a, b) => (b[1] > a[1] ? b : a));
    const message = `this host cannot count more payments; key ${key} has the most, ${entries}`;
    return new BzzzError('BUSY', message, {
      hint: "shorten the periods of that key's totals, or run `bzzz key stop` for it on each host",
    });
  }
}
