/**
 * Forecasts when the stores of files will be full, by linear extrapolation of their recent growth.
 * Growth counts only as far as it has continued over two consecutive periods, so one upload causes no
 * forecast. The samples are in memory, and use the monotonic clock. It also finds the addresses
 * that use the most space.
 * @module
 */
import { coarseClock } from '../../base/coarse-clock.ts';
import { errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Env } from '../../base/ports.ts';
import { every } from '../../base/task.ts';
import type { AddressSize, VersionStore } from '../../ucxl/versions/store/store.ts';

/** Version records, small content and large content. */
const STORES = ['records', 'contents', 'large'] as const;
type Store = (typeof STORES)[number];
/** The used fraction of each store. */
type Fullness = Readonly<Record<Store, number>>;

export interface Forecast {
  readonly store: Store;
  readonly part: number;
  /** The time until {@link FIRST_REJECTION}. Infinite if the store is not growing. */
  readonly fullInMs: number;
}

export interface GrowthDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: Pick<VersionStore, 'largest'>;
  readonly measure: () => Fullness;
}

/** From this part on, one address can have used up its fair share of a store (store/quota.ts). */
export const FIRST_REJECTION = 0.85;

const NAMED_ADDRESSES = 3;
/** How long a request waits for the search. It then gets the previous result. */
const SEARCH_WAIT_MS = 250;
/** A result is reused for this many times as long as the search took. */
const REUSE_FACTOR = 100;

const SAMPLE_MS = 5 * 60_000;
/** The periods in samples: five minutes for steady writers, and an hour and a day for scheduled jobs. */
const PERIODS = [1, 12, 288];
const MAX_SAMPLES = 2 * Math.max(...PERIODS) + 1;

export class Growth {
  readonly #deps: GrowthDeps;
  /** Newest first. */
  readonly #samples: (Fullness & { readonly atMs: number })[] = [];
  #cancel: Cancel | undefined;
  #largest: readonly AddressSize[] = [];
  #searchAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: GrowthDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#sample();
    this.#cancel = every(coarseClock(this.#deps.clock), SAMPLE_MS, () => this.#sample());
  }

  stop(): void {
    this.#cancel?.();
  }

  forecasts(): readonly Forecast[] {
    const now = this.#deps.measure();
    return STORES.map((store) => ({
      store,
      part: now[store],
      fullInMs: this.#fullInMs(store, now[store]),
    }));
  }

  /** The search reads a row for every address, even a deleted one, so it runs in the background. */
  async largest(): Promise<readonly AddressSize[]> {
    const { clock } = this.#deps;
    if (clock.now() < this.#searchAtMs) return this.#largest;
    const timer = new AbortController();
    await Promise.race([this.#search(), pause(clock, SEARCH_WAIT_MS, timer.signal)]);
    timer.abort();
    return this.#largest;
  }

  async #search(): Promise<void> {
    const { store, clock, log } = this.#deps;
    const startMs = clock.now();
    this.#searchAtMs = Number.POSITIVE_INFINITY;
    try {
      this.#largest = await store.largest(NAMED_ADDRESSES);
    } catch (thrown) {
      // The store reports disk failures itself.
      log.debug({ error: errorText(thrown) }, 'failed to find the largest files');
    }
    this.#searchAtMs = startMs + REUSE_FACTOR * (clock.now() - startMs);
  }

  #fullInMs(store: Store, part: number): number {
    const rates = PERIODS.map((period) => {
      const [last, middle, first] = [0, period, 2 * period].map((age) => this.#samples[age]);
      if (!last || !middle || !first) return 0;
      // With `part`, a compaction or a higher capacity ends the forecast before the next sample.
      const recent = (Math.min(part, last[store]) - middle[store]) / (last.atMs - middle.atMs);
      return Math.min(recent, (middle[store] - first[store]) / (middle.atMs - first.atMs));
    });
    const rate = Math.max(...rates);
    return rate > 0 ? Math.max(0, FIRST_REJECTION - part) / rate : Number.POSITIVE_INFINITY;
  }

  #sample(): void {
    this.#samples.unshift({ ...this.#deps.measure(), atMs: this.#deps.clock.now() });
    this.#samples.splice(MAX_SAMPLES);
  }
}
