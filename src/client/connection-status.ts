/**
 * The client's connection status: whether any daemon is reachable, and the health and metrics that
 * the client reports. A client with the `hybrid` backend falls back to local data while no daemon
 * is reachable, and probes the daemons every 2 s.
 * @module
 */
import { BackendMeter, FallbackState, type ServingBackend } from '../base/backend-meter.ts';
import type { Backend } from '../base/backend-names.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { type HostLoad, isCoolingDown } from './load-balancer.ts';
import {
  REACHABLE,
  type Reachability,
  type ReachabilityEvent,
  reachabilityStep,
} from './reachability.ts';
import type { Health, Metrics } from './types.ts';

export interface ConnectionStatusDeps {
  readonly clock: Clock;
  /** Returns whether any daemon responds. Never rejects. */
  readonly probe: () => Promise<boolean>;
  /** Called at the first response, and whenever daemons become reachable again. */
  readonly onReachable: () => void;
}

const PROBE_MS = 2_000;

export class ConnectionStatus {
  readonly #backend: Backend;
  readonly #deps: ConnectionStatusDeps;
  readonly #meter: BackendMeter;
  #reachability: Reachability = REACHABLE;
  #hasResponded = false;
  readonly #fallback = new FallbackState();
  #errors = 0;
  #lastMs = 0;
  #lastWallMs: number;
  #probe: Cancel | undefined;
  #isClosed = false;

  constructor(backend: Backend, deps: ConnectionStatusDeps) {
    this.#backend = backend;
    this.#deps = deps;
    this.#lastWallMs = deps.clock.wallMs();
    this.#meter = new BackendMeter('connector', () => this.#fallback);
  }

  get isDown(): boolean {
    return this.#reachability.at === 'down';
  }

  /** Whether calls should skip the daemons and use the fallback. */
  get hasFallenBack(): boolean {
    return this.#fallback.isActive;
  }

  /**
   * Records whether a call reached any daemon.
   * @returns false if the client has fallen back to local data, so the call should not be retried.
   */
  report(event: ReachabilityEvent): boolean {
    const before = this.#reachability;
    this.#reachability = reachabilityStep(before, event, this.#deps.clock.now());
    const change = this.#fallback.update(
      this.#backend === 'hybrid' && this.#reachability.at === 'down',
    );
    if (change === 'fallback') this.#scheduleProbe();
    if (change === 'recovery') this.#probe?.();
    if (event === 'responded' && (before.at === 'down' || !this.#hasResponded)) {
      this.#hasResponded = true;
      this.#deps.onReachable();
    }
    return !this.hasFallenBack;
  }

  /**
   * Records a call in the metrics.
   * @param by the backend that served it.
   */
  count(by: ServingBackend, ms: number, ok: boolean): void {
    this.#meter.add(by, ms, ok);
    if (!ok) this.#errors++;
    if (by === 'mock' && this.#backend !== 'mock') return;
    this.#lastMs = ms;
    this.#lastWallMs = this.#deps.clock.wallMs();
  }

  metrics(): Metrics {
    return this.#meter.metrics();
  }

  /** @param busy the error message of a host that is running but busy. */
  health(loads: readonly HostLoad[], busy?: string): Health {
    const now = this.#deps.clock.now();
    const failing = loads.filter((load) => load.failures > 0 || isCoolingDown(load, now)).length;
    const { isDown } = this;
    const status = isDown && this.#backend === 'real' ? 'failed' : 'degraded';
    const reason = isDown
      ? (busy ?? 'no daemon is reachable')
      : `no response from ${failing} of ${loads.length} hosts`;
    return {
      component: 'connector',
      backend: this.#backend,
      status: isDown || failing > 0 ? status : 'healthy',
      last_check: new Date(this.#lastWallMs).toISOString(),
      error_count: this.#errors,
      latency_ms: Math.round(this.#lastMs * 10) / 10,
      ...(isDown || failing > 0 ? { reason } : {}),
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#probe?.();
  }

  #scheduleProbe(): void {
    if (this.#isClosed) return;
    this.#probe = this.#deps.clock.after(PROBE_MS, async () => {
      if (await this.#deps.probe()) this.report('responded');
      else if (this.#reachability.at === 'down') this.#scheduleProbe();
    });
  }
}
