/**
 * Counts requests, errors and latency per backend, for components that have several backends (the
 * record store and peer discovery). `bzzz backend` shows the results. The backends are `mock`
 * (local), `real` (the network) and `hybrid` (the network, with the local backend as a fallback).
 * @module
 */
import type { BackendMetrics } from './backend-metrics.ts';
import type { Backend } from './backend-names.ts';

export type { BackendMetrics } from './backend-metrics.ts';

/**
 * The backend that served a request. `hybrid` is not listed, because it forwards every request to
 * `mock` or `real`.
 */
export type ServingBackend = Exclude<Backend, 'hybrid'>;

/** Totals for one backend since the node started. */
export interface RequestCount {
  readonly requests: number;
  readonly errors: number;
  /** Sum over all requests, including failed ones. */
  readonly totalMs: number;
}

/**
 * Counters that the `hybrid` backend maintains itself, because no other code knows which backend it
 * chose for a request.
 */
export interface HybridCounts {
  /**
   * Requests by the backend that `hybrid` chose. Undefined if the meter already counts every
   * request.
   */
  readonly byBackend?: RequestCounts;
  readonly fallbacks: number;
  readonly recoveries: number;
}

export type FallbackChange = 'fallback' | 'recovery';

/**
 * Whether a `hybrid` backend has fallen back to the local backend, and how often that has changed.
 * Each component has its own failure detector, which reports to `update`.
 */
export class FallbackState implements HybridCounts {
  isActive = false;
  fallbacks = 0;
  recoveries = 0;

  /** @returns the change, or undefined if the state stays the same. */
  update(isActive: boolean): FallbackChange | undefined {
    if (isActive === this.isActive) return undefined;
    this.isActive = isActive;
    if (isActive) this.fallbacks++;
    else this.recoveries++;
    return isActive ? 'fallback' : 'recovery';
  }
}

const NO_REQUESTS: RequestCount = { requests: 0, errors: 0, totalMs: 0 };

/** Request totals, keyed by the backend that served them. */
export class RequestCounts {
  readonly #counts = new Map<ServingBackend, RequestCount>();

  add(backend: ServingBackend, ms: number, ok: boolean): void {
    this.#counts.set(
      backend,
      sum(this.count(backend), { requests: 1, errors: ok ? 0 : 1, totalMs: ms }),
    );
  }

  count(backend: ServingBackend): RequestCount {
    return this.#counts.get(backend) ?? NO_REQUESTS;
  }
}

/** The request totals of one component. */
export class BackendMeter extends RequestCounts {
  readonly component: string;
  readonly #hybrid: () => HybridCounts;

  /**
   * @param hybrid returns the counters of the `hybrid` backend, which are added to this meter's
   * own.
   */
  constructor(component: string, hybrid: () => HybridCounts) {
    super();
    this.component = component;
    this.#hybrid = hybrid;
  }

  /** Returns the number of failed network requests since the node started. */
  networkErrors(): number {
    return this.count('real').errors + (this.#hybrid().byBackend?.count('real').errors ?? 0);
  }

  /** Returns the current metrics. Averages and rates cover all requests since the node started. */
  metrics(): BackendMetrics {
    const { byBackend: arms, fallbacks, recoveries } = this.#hybrid();
    const mock = sum(this.count('mock'), arms?.count('mock') ?? NO_REQUESTS);
    const real = sum(this.count('real'), arms?.count('real') ?? NO_REQUESTS);
    return {
      component: this.component,
      mock_requests: mock.requests,
      real_requests: real.requests,
      fallback_events: fallbacks,
      recovery_events: recoveries,
      avg_latency_mock: mean(mock.totalMs, mock.requests),
      avg_latency_real: mean(real.totalMs, real.requests),
      error_rate_mock: mean(mock.errors, mock.requests),
      error_rate_real: mean(real.errors, real.requests),
    };
  }
}

const sum = (a: RequestCount, b: RequestCount): RequestCount => ({
  requests: a.requests + b.requests,
  errors: a.errors + b.errors,
  totalMs: a.totalMs + b.totalMs,
});

/** Returns the mean, rounded to three decimal places. */
const mean = (total: number, n: number): number =>
  n === 0 ? 0 : Math.round((total / n) * 1_000) / 1_000;
