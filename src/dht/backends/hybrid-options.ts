/**
 * Options and events of the `hybrid` backend.
 * @module
 */
import type { BreakerPace } from './breaker.ts';

/** Times in ms. */
export interface HybridOptions {
  /** Number of successive failures that open the breaker. @default 3 */
  readonly thresholdErrors?: number;
  /** Time from opening to the first probe. Doubles up to `openIntervalMs`. @default 1000 */
  readonly backoffMs?: number;
  /** Longest time between two probes while the breaker is open. @default 2000 */
  readonly openIntervalMs?: number;
  /** Time between two probes while it is closed. @default 30000 */
  readonly intervalMs?: number;
  /** Time limit of a probe. @default 2000 */
  readonly probeMs?: number;
}

/** Times and thresholds of the breaker and its probes. */
export type WatchPace = BreakerPace & { readonly probeMs: number };

/** Fills in the defaults. */
export function paceOf(options: HybridOptions): WatchPace {
  const { thresholdErrors = 3, backoffMs = 1_000, probeMs = 2_000 } = options;
  const { openIntervalMs = 2_000, intervalMs = 30_000 } = options;
  const maxBackoffMs = Math.min(openIntervalMs, intervalMs);
  return { thresholdErrors, backoffMs, maxBackoffMs, intervalMs, probeMs };
}

/** A record that the other members refuse although they answer. It stays in the journal. */
interface DeadLetter {
  /** Always the same for a record. */
  readonly id: string;
  readonly kind: 'put';
  /** `<namespace>/<suffix>`. */
  readonly name: string;
  readonly code: 'NO_QUORUM';
  readonly reason: string;
  /** Number of successive failed attempts. */
  readonly attempts: number;
  /** Milliseconds since 1970 by this node's clock. */
  readonly wallMs: number;
}

/** Times in ms. */
export type HybridEvent =
  /**
   * @property ms from the opening of the breaker to the end of the last call that it interrupted.
   */
  | { readonly type: 'fallback'; readonly ms: number; readonly reason: string }
  /**
   * @property ms from the start of the successful probe until calls use the network again.
   * @property downMs time for which the breaker was open.
   */
  | { readonly type: 'recovery'; readonly ms: number; readonly downMs: number }
  /** All records that were written while the breaker was open have a quorum of copies. */
  | { readonly type: 'replayed'; readonly ms: number }
  | { readonly type: 'dead_letter'; readonly letter: DeadLetter }
  /**
   * The backlog was full and dropped records, which a pass will find again. Emitted once for each
   * time that the breaker opens. @property dropped number of records since the start of the node.
   */
  | { readonly type: 'queue_full'; readonly dropped: number };
