/**
 * What a write does about a full store: it first waits for the room that can be made, and its error
 * names the addresses that take the most space.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { sizeText } from '../../base/size-text.ts';
import type { Room } from '../../dht/peer-space.ts';
import type { Address } from '../address.ts';
import { parseSeries } from '../parse.ts';
import { KEEP_ALL, keptCount } from './store/floor.ts';
import type { Size } from './store/histories.ts';
import { fairUseError, MAKE_ROOM } from './store/quota.ts';
import type { AddressSize, VersionStore } from './store/store.ts';

export interface QuotaErrorsDeps {
  readonly store: Pick<VersionStore, 'largest' | 'history' | 'sizeOfUser'>;
  readonly clock: Clock;
  /** Frees what may be freed, if the store is nearly full. */
  readonly makeRoom?: () => Promise<void>;
  /** The bytes of large content on this host, and the room for more of its own. */
  readonly largeSpace?: () => Room & { readonly used: number };
}

const NAMED = 3;
/** The candidates for a caller that may not see every address. */
const CANDIDATES = 32;
/** Finding the largest addresses reads a row for each, and a program may repeat its write at once. */
const CACHE_MS = 2_000;

export class QuotaErrors {
  readonly #deps: QuotaErrorsDeps;
  #cached: { untilMs: number; readonly largest: Promise<readonly AddressSize[]> } | undefined;

  constructor(deps: QuotaErrorsDeps) {
    this.#deps = deps;
  }

  async makeRoom(): Promise<void> {
    // The write then reports its own failure, which is the full store or the same cause.
    await this.#deps.makeRoom?.().catch(() => {});
  }

  /**
   * The store applies this rule to records and small contents. Large content is stored before its version.
   * @throws TOO_LARGE.
   */
  async requireFairUseOfLarge(at: string, size: number, user: string | undefined): Promise<void> {
    const { store, largeSpace } = this.#deps;
    const space = largeSpace?.();
    // A full store has its own error, and still accepts a copy of existing content.
    if (space === undefined || Math.min(space.quota, space.capacity) <= 0) return;
    const history = await store.history(at);
    const { versions, large, floor } = history;
    // The write replaces a version of about its size.
    if (versions >= keptCount(floor?.keep ?? KEEP_ALL) && size * versions <= large) return;
    const check = (kind: 'address' | 'user', who: string, { large }: Size) =>
      fairUseError(kind, who, Math.min(large, space.used), space);
    const error =
      check('address', at, history) ??
      (user === undefined
        ? undefined
        : check('user', `user ${user}`, await store.sizeOfUser(user)));
    if (error !== undefined) throw error;
  }

  /** Returns the error to throw for a write that failed with TOO_LARGE. */
  async explain(
    thrown: unknown,
    isVisible: (address: Address) => boolean = () => true,
  ): Promise<unknown> {
    const { code, message, why, hint, details } = toBzzzError(thrown);
    if (hint !== MAKE_ROOM) return thrown;
    const largest = (await this.#largest()).filter(({ at }) => isVisible(parseSeries(at)));
    const names = largest
      .slice(0, NAMED)
      .map(
        ({ at, versions, bytes }) => `${at} (${counted(versions, 'version')}, ${sizeText(bytes)})`,
      );
    if (names.length === 0) return thrown;
    return new BzzzError(code, message, {
      why: `${why}; the largest addresses are ${names.join(', ')}`,
      hint,
      details,
    });
  }

  #largest(): Promise<readonly AddressSize[]> {
    const { store, clock } = this.#deps;
    if (this.#cached !== undefined && clock.now() < this.#cached.untilMs)
      return this.#cached.largest;
    const largest = store.largest(CANDIDATES).finally(() => {
      if (this.#cached !== undefined) this.#cached.untilMs = clock.now() + CACHE_MS;
    });
    this.#cached = { untilMs: Infinity, largest };
    return largest;
  }
}
