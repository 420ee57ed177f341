/**
 * Options and events of the record store's `hybrid` backend, which guards the network with a
 * circuit breaker and falls back to the local disk.
 * @module
 */
import { DHT_DEFAULTS, type DhtSettings } from '../settings.ts';
import type { BreakerOptions } from './breaker.ts';

/** Times in ms. */
export interface HybridOptions extends Partial<DhtSettings> {
  /** Maximum probe interval while the breaker is open. @default 2000 */
  readonly openIntervalMs?: number;
  /** Timeout of a probe. @default 2000 */
  readonly probeMs?: number;
}

export interface MonitorOptions extends BreakerOptions {
  readonly probeMs: number;
  /** Whether overload may delay a probe. False if the operator has changed the probe timing. */
  readonly mayDelay: boolean;
}

/** Fills in the defaults. */
export function withDefaults(options: HybridOptions): MonitorOptions {
  const all = { ...DHT_DEFAULTS, openIntervalMs: 2_000, probeMs: 2_000, ...options };
  return {
    thresholdErrors: all.fallbackThresholdErrors,
    backoffMs: all.fallbackBackoff,
    maxBackoffMs: Math.min(all.openIntervalMs, all.healthCheckInterval),
    // The node runs a health check every `healthCheckInterval`, which restarts the breaker's timer.
    // A slightly longer interval here keeps the breaker from probing a second time.
    intervalMs: all.healthCheckInterval + all.probeMs,
    probeMs: all.probeMs,
    mayDelay:
      all.fallbackBackoff === DHT_DEFAULTS.fallbackBackoff &&
      all.healthCheckInterval === DHT_DEFAULTS.healthCheckInterval,
  };
}

/**
 * A record that the other members keep rejecting although they are reachable. It stays on this
 * node's disk.
 */
interface DeadLetter {
  /** Stable for a given record. */
  readonly id: string;
  readonly kind: 'put';
  /** `<namespace>/<suffix>`. */
  readonly name: string;
  readonly code: 'NO_QUORUM';
  readonly reason: string;
  /** Number of consecutive failed attempts. */
  readonly attempts: number;
  /** Unix time in ms, by this node's clock. */
  readonly wallMs: number;
}

/** Times in ms. */
export type HybridEvent =
  /**
   * The breaker opened, which interrupted the running calls. `ms` is how long the slowest of them
   * then took to return.
   */
  | { readonly type: 'fallback'; readonly ms: number; readonly reason: string }
  /**
   * The breaker closed. `ms` is the time since the successful probe started, and `downMs` is how
   * long the breaker was open.
   */
  | { readonly type: 'recovery'; readonly ms: number; readonly downMs: number }
  /** All records written while the breaker was open have reached a quorum. */
  | { readonly type: 'replayed'; readonly ms: number }
  | { readonly type: 'dead_letter'; readonly letter: DeadLetter }
  /**
   * The queue of records that await replication overflowed while the breaker was open. A pass over
   * all stored records finds the dropped ones soon after it closes. Emitted at most once each time
   * the breaker opens. `dropped` counts all records dropped since the node started.
   */
  | { readonly type: 'queue_full'; readonly dropped: number };
