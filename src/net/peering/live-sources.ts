/**
 * A failure detector for the live sources of peer addresses: mDNS, the members' own announcements
 * and the DHT. Pure.
 *
 * Peer discovery periodically searches for members that are not connected. The sources count as
 * failed after `threshold` consecutive searches in which members were missing and no source
 * reported anything. They recover as soon as any source reports a peer, or no member is missing.
 * @module
 */
import { type FallbackChange, FallbackState } from '../../base/backend-meter.ts';

/** The result of one search. */
export interface SearchResult {
  /** Number of members that are not connected. */
  readonly missing: number;
  /** Whether at least one DHT query returned an address. */
  readonly answered: boolean;
  readonly ms: number;
  /** When the search ended, in Unix ms. */
  readonly wallMs: number;
}

/** Starts in the healthy state. */
export class LiveSources {
  /** Active while the live sources count as failed. */
  readonly fallback = new FallbackState();
  readonly #threshold: () => number;
  #hasReport = false;
  #consecutiveFailures = 0;
  #errors = 0;
  #last: SearchResult | undefined;

  /**
   * @param threshold returns the number of consecutive failed searches, at least 1, after which the
   * sources count as failed.
   */
  constructor(threshold: () => number) {
    this.#threshold = threshold;
  }

  /** The last search; undefined before the first. */
  get last(): SearchResult | undefined {
    return this.#last;
  }

  /** The number of searches in which members were missing and nothing was reported. */
  get errors(): number {
    return this.#errors;
  }

  /** Records that a live source reported a peer. */
  record(): FallbackChange | undefined {
    this.#hasReport = true;
    this.#consecutiveFailures = 0;
    return this.fallback.update(false);
  }

  /**
   * Records the result of a search.
   * @returns the state change, if any.
   */
  searched(search: SearchResult): FallbackChange | undefined {
    const ok = search.missing === 0 || search.answered || this.#hasReport;
    this.#last = search;
    this.#hasReport = false;
    if (ok) {
      this.#consecutiveFailures = 0;
      return this.fallback.update(false);
    }
    this.#errors++;
    this.#consecutiveFailures++;
    if (this.#consecutiveFailures < this.#threshold()) return undefined;
    return this.fallback.update(true);
  }
}
