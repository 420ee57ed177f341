/**
 * Detects growth in a series of samples by linear regression, comparing the rise with the noise.
 * It needs a few dozen samples: with ten, about one flat series in 15 appears to grow.
 */
import { round } from '../stats.ts';

export interface Sample {
  /** Minutes since the start. */
  readonly minute: number;
  readonly value: number;
}

export interface Trend {
  readonly first: number;
  readonly last: number;
  /** The slope of the line fitted to the samples after warm-up. */
  readonly perHour: number;
  /** Twice the standard deviation of the residuals. */
  readonly noise: number;
  /** Whether the rise is within the noise and `MAX_RISE`. Undefined with fewer than four samples. */
  readonly flat?: boolean;
}

/** The first part of the run, which is ignored while caches fill. */
export const IGNORED_FRACTION = 0.25;

/** The largest rise that counts as noise, as a fraction of the mean. */
const MAX_RISE = 0.1;

/** @returns undefined if there are no samples. */
export function trendOf(samples: readonly Sample[]): Trend | undefined {
  const [first, last] = [samples[0], samples.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  const from = first.minute + IGNORED_FRACTION * (last.minute - first.minute);
  const warm = samples.filter(({ minute }) => minute >= from);
  const mean = (select: (sample: Sample) => number): number =>
    warm.reduce((sum, sample) => sum + select(sample), 0) / warm.length;
  const [x, y] = [mean(({ minute }) => minute), mean(({ value }) => value)];
  const variance = mean(({ minute }) => (minute - x) ** 2);
  const slope = variance === 0 ? 0 : mean((s) => (s.minute - x) * (s.value - y)) / variance;
  const noise = 2 * Math.sqrt(mean((s) => (s.value - y - slope * (s.minute - x)) ** 2));
  const rise = slope * (last.minute - from);
  return {
    first: round(first.value),
    last: round(last.value),
    perHour: round(60 * slope),
    noise: round(noise),
    ...(warm.length < 4 ? {} : { flat: rise <= Math.min(noise, MAX_RISE * y) }),
  };
}
