/** Request statistics by kind, in constant memory. */
import { BzzzError } from '../../src/base/errors.ts';
import { round } from '../stats.ts';

/** The ratio between adjacent bucket bounds, which limits the quantile error to 5 %. */
const STEP = 1.05;
const MIN_MS = 0.1;
const BUCKETS = 320;
/** Limits on the distinct causes per kind, and on the failures stored in full. */
const MAX_CAUSES = 50;
const MAX_FAILURES = 100;

/** A latency histogram with logarithmic buckets. */
export class Latencies {
  readonly #counts = new Uint32Array(BUCKETS);
  #n = 0;
  #max = 0;

  add(ms: number): void {
    const at = Math.ceil(Math.log(Math.max(ms, MIN_MS) / MIN_MS) / Math.log(STEP));
    const bucket = Math.min(BUCKETS - 1, at);
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1;
    this.#n++;
    this.#max = Math.max(this.#max, ms);
  }

  /**
   * Returns the upper bound of the bucket that contains the quantile, or NaN if there are no
   * samples.
   */
  quantile(q: number): number {
    let left = Math.max(1, Math.ceil(q * this.#n));
    for (const [bucket, count] of this.#counts.entries()) {
      left -= count;
      if (left <= 0) return Math.min(this.#max, MIN_MS * STEP ** bucket);
    }
    return Number.NaN;
  }

  get max(): number {
    return this.#max;
  }
}

/** A request that got no response or a wrong one. */
export interface Failure {
  readonly at: string;
  readonly kind: string;
  readonly cause: string;
  readonly ms: number;
  /** The error from each host that was tried, in order. */
  readonly tried: readonly string[];
}

interface Counts {
  requests: number;
  succeeded: number;
  /** The number of requests that succeeded after failing over to another host. */
  failovers: number;
  readonly latencies: Latencies;
  readonly causes: Map<string, number>;
}

export interface KindReport {
  readonly requests: number;
  readonly succeeded: number;
  readonly failovers: number;
  readonly failed: Readonly<Record<string, number>>;
  readonly ms: Readonly<Record<'p50' | 'p95' | 'p99' | 'max', number>>;
}

/** Reduces an error to one line without ids or numbers, so that equal causes can be grouped. */
export function causeOf(thrown: unknown): string {
  const text = thrown instanceof BzzzError ? `${thrown.code}: ${thrown.message}` : String(thrown);
  return text
    .replaceAll(/12D3KooW\w+|\b[0-9a-f]{16,}\b/g, 'ID')
    .replaceAll(/\d+/g, 'N')
    .slice(0, 200);
}

export class Tally {
  readonly #kinds = new Map<string, Counts>();
  readonly failures: Failure[] = [];

  #countsOf(kind: string): Counts {
    const known = this.#kinds.get(kind);
    if (known !== undefined) return known;
    const counts = {
      requests: 0,
      succeeded: 0,
      failovers: 0,
      latencies: new Latencies(),
      causes: new Map<string, number>(),
    };
    this.#kinds.set(kind, counts);
    return counts;
  }

  addSuccess(kind: string, ms: number, didFailOver: boolean): void {
    const counts = this.#countsOf(kind);
    counts.requests++;
    counts.succeeded++;
    if (didFailOver) counts.failovers++;
    counts.latencies.add(ms);
  }

  addFailure(failure: Failure): void {
    const counts = this.#countsOf(failure.kind);
    counts.requests++;
    const hasRoom = counts.causes.has(failure.cause) || counts.causes.size < MAX_CAUSES;
    const cause = hasRoom ? failure.cause : 'other';
    counts.causes.set(cause, (counts.causes.get(cause) ?? 0) + 1);
    if (this.failures.length < MAX_FAILURES) this.failures.push(failure);
  }

  get requests(): number {
    return this.#sum(({ requests }) => requests);
  }

  get succeeded(): number {
    return this.#sum(({ succeeded }) => succeeded);
  }

  /** The fraction of requests that succeeded, or 1 if there were none. */
  get ratio(): number {
    return this.requests === 0 ? 1 : this.succeeded / this.requests;
  }

  report(): Readonly<Record<string, KindReport>> {
    const toReport = ({ latencies, causes, ...counts }: Counts): KindReport => ({
      ...counts,
      failed: Object.fromEntries(causes),
      ms: {
        p50: round(latencies.quantile(0.5), 1),
        p95: round(latencies.quantile(0.95), 1),
        p99: round(latencies.quantile(0.99), 1),
        max: round(latencies.max, 1),
      },
    });
    return Object.fromEntries([...this.#kinds].map(([kind, counts]) => [kind, toReport(counts)]));
  }

  #sum(select: (counts: Counts) => number): number {
    return [...this.#kinds.values()].reduce((sum, counts) => sum + select(counts), 0);
  }
}
