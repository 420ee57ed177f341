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

const LISTED_KEYS = 20;

interface Group {
  entries: number;
  readonly byKey: Map<string, number>;
}

export class Capacity {
  readonly #shrink: () => void;
  readonly #groups = new Map<string, Group>();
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
   * @param key the key's ID, because names are not unique.
   * @param name identifies the party that can create more such keys.
   */
  quotaOf(key: string, name: string): Quota {
    const group = this.#groups.getOrInsertComputed(name, () => ({ entries: 0, byKey: new Map() }));
    const ofKey = (): number => group.byKey.get(key) ?? 0;
    const hasRoom = (): boolean => ofKey() + group.entries < this.#free;
    return {
      grow: (entries) => {
        group.byKey.set(key, ofKey() + entries);
        group.entries += entries;
        this.#free -= entries;
      },
      check: () => {
        if (!hasRoom()) this.#shrink();
        if (hasRoom()) return;
        // The caller may not know the keys that are to blame.
        throw new BzzzError('BUSY', 'this host cannot count more payments', {
          hint: 'search its log for "short of room", which lists the keys that take the most',
        });
      },
    };
  }

  /** Returns the keys with the most entries, by their IDs. */
  largest(): Readonly<Record<string, number>> {
    const keys = [...this.#groups.values()].flatMap(({ byKey }) => [...byKey]);
    const used = keys.filter(([, entries]) => entries > 0).sort(([, a], [, b]) => b - a);
    return Object.fromEntries(used.slice(0, LISTED_KEYS));
  }
}
