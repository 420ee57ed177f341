/**
 * Decides whether discovery's sources on the network (mDNS, announcements, the DHT) work. Pure;
 * `discovery.ts` reports each search.
 *
 * They work while no member is missing, or while any of them reports something. They count as
 * failed after `threshold` searches in a row that found members missing and got no answer. The
 * first report of any source, or a complete cluster, ends that.
 * @module
 */

/** The result of one search. */
export interface Swept {
  /** Number of members that are not connected. */
  readonly missing: number;
  /** Whether the DHT answered at least one question. */
  readonly answered: boolean;
  readonly ms: number;
  /** Wall clock at its end. */
  readonly wallMs: number;
}

export type LiveChange = 'failed' | 'recovered' | undefined;

/** Begins in the working state. */
export class LiveSources {
  readonly #threshold: () => number;
  #heard = false;
  #row = 0;
  #failed = false;
  #errors = 0;
  #failures = 0;
  #recoveries = 0;
  #last: Swept | undefined;

  /** @param threshold failed searches in a row, at least 1; it may change at any time. */
  constructor(threshold: () => number) {
    this.#threshold = threshold;
  }

  get failed(): boolean {
    return this.#failed;
  }

  /** The last search; undefined before the first. */
  get last(): Swept | undefined {
    return this.#last;
  }

  /** Number of searches that found members missing and got no answer. */
  get errors(): number {
    return this.#errors;
  }

  get failures(): number {
    return this.#failures;
  }

  get recoveries(): number {
    return this.#recoveries;
  }

  /** Notes that a live source reported a peer. */
  sighted(): LiveChange {
    this.#heard = true;
    this.#row = 0;
    return this.#recover();
  }

  /** Notes the result of a search. @returns the change of state, if there is one. */
  swept(sweep: Swept): LiveChange {
    const ok = sweep.missing === 0 || sweep.answered || this.#heard;
    this.#last = sweep;
    this.#heard = false;
    if (ok) {
      this.#row = 0;
      return this.#recover();
    }
    this.#errors++;
    this.#row++;
    if (this.#failed || this.#row < this.#threshold()) return undefined;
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
