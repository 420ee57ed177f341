/**
 * Forecasts when the stores of files will be full, by linear extrapolation of their recent growth.
 * Growth counts only as far as it has continued over two consecutive periods, so one upload causes no
 * forecast. The samples are in memory, and use the monotonic clock.
 * @module
 */
import { coarseClock } from '../../base/coarse-clock.ts';
import type { Cancel, Env } from '../../base/ports.ts';
import { every } from '../../base/task.ts';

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

export interface GrowthDeps extends Pick<Env, 'clock'> {
  readonly measure: () => Fullness;
}

/** From this part on, one address can have used up its fair share of a store (store/quota.ts). */
export const FIRST_REJECTION = 0.85;

const SAMPLE_MS = 5 * 60_000;
/** The periods in samples: five minutes for steady writers, and an hour and a day for scheduled jobs. */
const PERIODS = [1, 12, 288];
const MAX_SAMPLES = 2 * Math.max(...PERIODS) + 1;

export class Growth {
  readonly #deps: GrowthDeps;
  /** Newest first. */
  readonly #samples: (Fullness & { readonly atMs: number })[] = [];
  #cancel: Cancel | undefined;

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
