/**
 * The quota errors that the store cannot raise by itself: it never sees large content, and does not
 * know which addresses a caller may see.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Room } from '../../dht/peer-space.ts';
import type { Address } from '../address.ts';
import { parseSeries } from '../parse.ts';
import { type LargestAddresses, largestText } from './largest-addresses.ts';
import { KEEP_ALL, keptCount } from './store/floor.ts';
import { isUsualSize, MAKE_ROOM } from './store/quota.ts';
import { checkFairUse } from './store/quota-check.ts';
import type { VersionStore } from './store/store.ts';
import type { Version } from './store/version.ts';

export interface QuotaErrorsDeps {
  readonly store: Pick<VersionStore, 'history' | 'sizeOfUser'>;
  readonly largest: Pick<LargestAddresses, 'find'>;
  readonly largestOfLarge: Pick<LargestAddresses, 'find'>;
  /** The bytes of large content on this host, and the room for more of its own. */
  readonly largeSpace?: () => Room & { readonly used: number };
}

export class QuotaErrors {
  readonly #deps: QuotaErrorsDeps;
  /** The errors that are about large content. */
  readonly #ofLarge = new WeakSet<BzzzError>();

  constructor(deps: QuotaErrorsDeps) {
    this.#deps = deps;
  }

  /**
   * The store applies this rule to records and small contents. Large content is stored before its version.
   * @throws TOO_LARGE.
   */
  async requireFairUseOfLarge(
    at: string,
    size: number,
    account: Version['account'],
  ): Promise<void> {
    const { store, largeSpace } = this.#deps;
    const space = largeSpace?.();
    // A full store has its own error, and still accepts a copy of existing content.
    if (space === undefined || Math.min(space.quota, space.capacity) <= 0) return;
    const history = await store.history(at);
    const dropsOlder = history.versions >= keptCount(history.floor?.keep ?? KEEP_ALL);
    if (dropsOlder && isUsualSize(size, history)) return;
    const error = await checkFairUse(
      history,
      account,
      (name) => store.sizeOfUser(name),
      ({ large }) => [[Math.min(large, space.used), space]],
    );
    if (error === undefined) return;
    this.#ofLarge.add(error);
    throw error;
  }

  /** Returns the error to throw for a write that failed with TOO_LARGE. */
  async explain(
    thrown: unknown,
    isVisible: (address: Address) => boolean = () => true,
  ): Promise<unknown> {
    const error = toBzzzError(thrown);
    const { code, message, why, hint, details } = error;
    if (hint !== MAKE_ROOM) return thrown;
    const ranking = this.#deps[this.#ofLarge.has(error) ? 'largestOfLarge' : 'largest'];
    const largest = (await ranking.find()).filter(({ at }) => isVisible(parseSeries(at)));
    if (largest.length === 0) return thrown;
    return new BzzzError(code, message, {
      why: `${why}; the largest addresses are ${largestText(largest)}`,
      hint,
      details,
    });
  }
}
