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
