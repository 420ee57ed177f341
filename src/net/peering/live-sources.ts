/**
 * A failure detector for discovery's live sources: mDNS, announcements and the DHT. Pure.
 *
 * They count as failed after `threshold` consecutive searches in which members were missing and no
 * source reported anything. They recover as soon as any source reports a peer, or no member is
 * missing.
 * @module
 */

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

export type LiveChange = 'failed' | 'recovered' | undefined;

/** Starts in the healthy state. */
export class LiveSources {
  readonly #threshold: () => number;
  #hasReport = false;
  #consecutiveFailures = 0;
  #failed = false;
  #errors = 0;
  #failures = 0;
  #recoveries = 0;
  #last: SearchResult | undefined;

  /** @param threshold returns the number of consecutive failed searches to allow, at least 1. */
  constructor(threshold: () => number) {
    this.#threshold = threshold;
  }

  get failed(): boolean {
    return this.#failed;
  }

  /** The last search; undefined before the first. */
  get last(): SearchResult | undefined {
    return this.#last;
  }

  /** The number of searches in which members were missing and nothing was reported. */
  get errors(): number {
    return this.#errors;
  }

  get failures(): number {
    return this.#failures;
  }

  get recoveries(): number {
    return this.#recoveries;
  }

  /** Records that a live source reported a peer. */
  record(): LiveChange {
    this.#hasReport = true;
    this.#consecutiveFailures = 0;
    return this.#recover();
  }

  /**
   * Records the result of a search.
   * @returns the state change, if any.
   */
  searched(search: SearchResult): LiveChange {
    const ok = search.missing === 0 || search.answered || this.#hasReport;
    this.#last = search;
    this.#hasReport = false;
    if (ok) {
      this.#consecutiveFailures = 0;
      return this.#recover();
    }
    this.#errors++;
    this.#consecutiveFailures++;
    if (this.#failed || this.#consecutiveFailures < this.#threshold()) return undefined;
    this.#failed = true;
    this.#failures++;
    return 'failed';
  }

  #recover(): LiveChange {
    if (!this.#failed) return undefined;
    this.#failed = false;
    this.#recoveries++;
    return 'recovered';
  }
}
