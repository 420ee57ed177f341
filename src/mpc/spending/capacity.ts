/**
 * Limits the memory that ledgers take. The keys that one host created may grow while they have less than
 * the free space, so a host that fills its own keys' ledgers leaves room for the others.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';

/** One ledger's view of the capacity. */
export interface Quota {
  grow(entries: number): void;
  /** @throws BUSY if there is no room. */
  check(): void;
}

export class Capacity {
  readonly #shrink: () => void;
  readonly #byCreator = new Map<PeerId, number>();
  #free: number;

  /**
   * @param shrink removes entries that no longer count. It runs only if there is no room, so that a rule
   * that is briefly missing keeps its count.
   */
  constructor(entries: number, shrink: () => void) {
    this.#free = entries;
    this.#shrink = shrink;
  }

  quotaOf(creator: PeerId): Quota {
    const used = (): number => this.#byCreator.get(creator) ?? 0;
    return {
      grow: (entries) => {
        this.#byCreator.set(creator, used() + entries);
        this.#free -= entries;
      },
      check: () => {
        if (used() >= this.#free) this.#shrink();
        if (used() < this.#free) return;
        const message = `this host cannot count more than ${used()} payments of the keys that ${creator} created`;
        throw new BzzzError('BUSY', message, {
          hint: 'shorten the periods of their totals, or retire those keys that you do not use',
        });
      },
    };
  }
}
