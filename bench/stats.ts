/** Quantiles, timing and JSON output for the benchmarks. */

export interface Quantiles {
  readonly n: number;
  readonly min: number;
  readonly p50: number;
  readonly p95: number;
  readonly p99: number;
  readonly max: number;
}

export const round = (x: number, digits = 2): number => Number(x.toFixed(digits));

export const mean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

/** Nearest-rank quantiles. */
export function quantiles(values: readonly number[]): Quantiles {
  const sorted = [...values].sort((a, b) => a - b);
  const at = (q: number): number =>
    sorted[Math.max(0, Math.ceil(q * sorted.length) - 1)] ?? Number.NaN;
  return {
    n: sorted.length,
    min: round(at(0)),
    p50: round(at(0.5)),
    p95: round(at(0.95)),
    p99: round(at(0.99)),
    max: round(at(1)),
  };
}

/** Runs `work` and returns its duration in ms. */
export async function timed(work: () => Promise<void>): Promise<number> {
  const started = performance.now();
  await work();
  return performance.now() - started;
}

/** Prints one measurement as a line of JSON. */
export function report(bench: string, measurements: Readonly<Record<string, unknown>>): void {
  process.stdout.write(`${JSON.stringify({ bench, ...measurements })}\n`);
}

/** Returns the median and its distribution-free 95 % confidence interval (sign test). */
export function medianOf(samples: readonly number[]) {
  const sorted = samples.toSorted((a, b) => a - b);
  const at = (rank: number): number => round(sorted.at(rank) ?? Number.NaN, 3);
  const middle = (sorted.length - 1) / 2;
  const low = Math.max(0, Math.floor(middle - 0.98 * Math.sqrt(sorted.length)));
  return {
    ratio: round((at(Math.floor(middle)) + at(Math.ceil(middle))) / 2, 3),
    interval: [at(low), at(-1 - low)],
  };
}

/**
 * Returns the ratio of the means of paired samples, and its approximate 95 % confidence interval
 * (delta method). Unlike a median, it counts rare costs such as a full garbage collection.
 */
export function ratioOfMeans(ours: readonly number[], theirs: readonly number[]) {
  const ratio = mean(ours) / mean(theirs);
  const freedom = ours.length - 1;
  const squares = ours.map((value, i) => (value - ratio * (theirs[i] ?? Number.NaN)) ** 2);
  // An approximation of the quantile of Student's t-distribution.
  const t = 1.96 + 2.4 / freedom + 3 / freedom ** 2 + 5.3 / freedom ** 5;
  const margin = (t * Math.sqrt(mean(squares) / freedom)) / mean(theirs);
  const interval = [Math.max(0, ratio - margin), ratio + margin].map((end) => round(end, 3));
  return { ratio: round(ratio, 3), interval };
}
