/**
 * The client's connection status: whether any daemon is reachable, and the health and metrics that
 * the client reports. While no daemon is reachable, the `hybrid` backend probes for one every 2 s.
 * @module
 */
import { BackendMeter, type ServingBackend } from '../base/backend-meter.ts';
import type { Backend } from '../base/backend-names.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { type HostLoad, isResting } from './picking.ts';
import { PRESENT, type Presence, type PresenceEvent, presenceStep } from './presence.ts';
import type { Health, Metrics } from './types.ts';

export interface StandingDeps {
  readonly clock: Clock;
  /** Returns whether any daemon responds. Never rejects. */
  readonly probe: () => Promise<boolean>;
  /** Called at the first response, and whenever daemons become reachable again. */
  readonly onBack: () => void;
}

const PROBE_MS = 2_000;

export class Standing {
  readonly #backend: Backend;
  readonly #deps: StandingDeps;
  readonly #meter: BackendMeter;
  #presence: Presence = PRESENT;
  #hasAnswered = false;
  #fallbacks = 0;
  #recoveries = 0;
  #errors = 0;
  #lastMs = 0;
  #lastWallMs: number;
  #probe: Cancel | undefined;
  #isClosed = false;

  constructor(backend: Backend, deps: StandingDeps) {
    this.#backend = backend;
    this.#deps = deps;
    this.#lastWallMs = deps.clock.wallMs();
    const counts = () => ({ fallbacks: this.#fallbacks, recoveries: this.#recoveries });
    this.#meter = new BackendMeter('connector', counts);
  }

  /** Whether calls should skip the daemons and use the fallback. */
  get isFallenBack(): boolean {
    return this.#backend === 'hybrid' && this.#presence.at === 'gone';
  }

  /**
   * Records whether a call reached any daemon.
   * @returns false if further rounds over the hosts are pointless.
   */
  notice(event: PresenceEvent): boolean {
    const before = this.#presence;
    this.#presence = presenceStep(before, event, this.#deps.clock.now());
    const { at } = this.#presence;
    const isHybrid = this.#backend === 'hybrid';
    if (at === 'gone' && before.at === 'there' && isHybrid) {
      this.#fallbacks++;
      this.#planProbe();
    }
    if (at === 'there' && before.at === 'gone') {
      this.#probe?.();
      if (isHybrid) this.#recoveries++;
    }
    if (event === 'answered' && (before.at === 'gone' || !this.#hasAnswered)) {
      this.#hasAnswered = true;
      this.#deps.onBack();
    }
    return !this.isFallenBack;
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
    const away = loads.filter((load) => load.failures > 0 || isResting(load, now)).length;
    const isGone = this.#presence.at === 'gone';
    const status = isGone && this.#backend === 'real' ? 'failed' : 'degraded';
    const reason = isGone
      ? (busy ?? 'no daemon answers')
      : `${away} of ${loads.length} hosts do not answer`;
    return {
      component: 'connector',
      backend: this.#backend,
      status: isGone || away > 0 ? status : 'healthy',
      last_check: new Date(this.#lastWallMs).toISOString(),
      error_count: this.#errors,
      latency_ms: Math.round(this.#lastMs * 10) / 10,
      ...(isGone || away > 0 ? { reason } : {}),
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#probe?.();
  }

  #planProbe(): void {
    if (this.#isClosed) return;
    this.#probe = this.#deps.clock.after(PROBE_MS, async () => {
      if (await this.#deps.probe()) this.notice('answered');
      else if (this.#presence.at === 'gone') this.#planProbe();
    });
  }
}
