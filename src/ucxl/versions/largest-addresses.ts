/**
 * Finds the addresses that take the most space, for errors and warnings. A search reads a row for
 * every address, even a deleted one, so callers share it and reuse its result.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import { sizeText } from '../../base/size-text.ts';
import { pathOfAddress } from '../file-paths.ts';
import type { AddressSize, VersionStore } from './store/store.ts';

export interface LargestAddressesDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: Pick<VersionStore, 'largest'>;
  /** Whether to rank by large content, which has its own quota. */
  readonly ofLarge?: boolean;
}

const NAMED = 3;
/** More than `NAMED`, because a caller may not be allowed to see every address. */
const CANDIDATES = 32;
/** A result is reused for this many times as long as the search took. */
const REUSE_FACTOR = 100;
const SHORT_WAIT_MS = 250;

/** Lists the first few addresses with their sizes. */
export const largestText = (largest: readonly AddressSize[]): string =>
  largest
    .slice(0, NAMED)
    .map(
      ({ at, versions, bytes }) =>
        `${pathOfAddress(at) ?? at} (${counted(versions, 'version')}, ${sizeText(bytes)})`,
    )
    .join(', ');

export class LargestAddresses {
  readonly #deps: LargestAddressesDeps;
  #found: readonly AddressSize[] = [];
  #searching: Promise<void> | undefined;
  #reuseUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: LargestAddressesDeps) {
    this.#deps = deps;
  }

  /** Returns the largest first. If the search fails, it returns the previous result. */
  async find(): Promise<readonly AddressSize[]> {
    if (this.#deps.clock.now() >= this.#reuseUntilMs) this.#searching = this.#search();
    await this.#searching;
    return this.#found;
  }

  /** Like `find`, but returns the previous result while a slow search runs. */
  async findPromptly(): Promise<readonly AddressSize[]> {
    const { clock } = this.#deps;
    if (clock.now() < this.#reuseUntilMs) return this.#found;
    const timer = new AbortController();
    await Promise.race([this.find(), pause(clock, SHORT_WAIT_MS, timer.signal)]);
    timer.abort();
    return this.#found;
  }

  async #search(): Promise<void> {
    const { store, clock, log, ofLarge } = this.#deps;
    const startMs = clock.now();
    this.#reuseUntilMs = Number.POSITIVE_INFINITY;
    try {
      this.#found = await store.largest(CANDIDATES, ofLarge);
    } catch (thrown) {
      // The store reports disk failures itself.
      log.debug({ error: errorText(thrown) }, 'failed to find the largest files');
    }
    this.#reuseUntilMs = startMs + REUSE_FACTOR * (clock.now() - startMs);
  }
}
