/**
 * Runs the circuit breaker with which the record store's `hybrid` backend falls back from the
 * network to the local disk. The monitor feeds the results of calls and probes to the state machine
 * in breaker.ts, and exposes the open state as an abort signal.
 *
 * A call fails only if no other member responds. A missing record is not a failure, and neither is
 * a put below quorum, which anti-entropy completes later.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { graceMs } from '../../base/overload.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import { BREAKER_START, type BreakerEvent, type BreakerState, breakerStep } from './breaker.ts';
import type { DhtStore } from './dht-store.ts';
import type { MonitorOptions } from './hybrid-options.ts';

export interface MonitorDeps {
  readonly network: Pick<DhtStore, 'onNetwork' | 'probe'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called when the breaker opens, just before the running calls are aborted. */
  onOpened(reason: string): void;
  /**
   * Called when the breaker closes.
   * @param ms the time since the successful probe started.
   * @param downMs how long the breaker was open.
   */
  onClosed(ms: number, downMs: number): void;
}

/** The breaker keeps its state across `stop` and `start`. */
export class NetworkMonitor {
  #options: MonitorOptions;
  readonly #deps: MonitorDeps;
  #state: BreakerState = BREAKER_START;
  /** Aborted while the breaker is open. Replaced when it closes. */
  #breakerOpen = new AbortController();
  #reason = '';
  #openedAt = 0;
  #probeBegan = 0;
  readonly #timer: Timer;
  #unsubscribe: Cancel | undefined;
  #probes = 0;
  /** Result of the last network call or probe. Reset to undefined when a probe starts. */
  #lastOk: boolean | undefined;

  constructor(options: MonitorOptions, deps: MonitorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
  }

  /** Applies new options. A running timer keeps its delay. */
  configure(options: MonitorOptions): void {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#state.at !== 'closed';
  }

  /** A signal that aborts when the breaker opens. It is replaced when the breaker closes. */
  get breakerOpen(): AbortSignal {
    return this.#breakerOpen.signal;
  }

  /** Why the breaker last opened. */
  get reason(): string {
    return this.#reason;
  }

  start(): void {
    this.#unsubscribe = this.#deps.network.onNetwork(({ ok, reason }) => {
      this.#lastOk = ok;
      this.#step({ type: ok ? 'ok' : 'failed' }, reason ?? 'too few hosts responded');
    });
    this.#step({ type: 'start' }, '');
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#timer.clear();
    // Discard the result of a running probe.
    this.#probes++;
  }

  /**
   * Probes the network now.
   * @returns whether it responded.
   */
  async check(): Promise<boolean> {
    const ok = await this.#probe();
    // An open breaker ignores this probe, and closes only after a probe that it scheduled itself.
    if (!this.isOpen) this.#step({ type: 'probed', ok }, 'health check failed');
    return ok;
  }

  #step(event: BreakerEvent, reason: string): void {
    if (event.type === 'failed' || (event.type === 'probed' && !event.ok)) {
      if (!this.isOpen) this.#reason = reason;
    }
    const { state, effects } = breakerStep(this.#options, this.#state, event);
    this.#state = state;
    const delayMs = this.#options.mayDelay ? graceMs(this.#deps.clock) : 0;
    for (const effect of effects) {
      if (effect.type === 'timer')
        this.#timer.set(effect.ms + delayMs, () => this.#step({ type: 'timer' }, ''));
      else if (effect.type === 'probe') void this.#probeForBreaker();
      else if (effect.type === 'opened') this.#open();
      else this.#close();
    }
  }

  #open(): void {
    this.#openedAt = this.#deps.clock.now();
    this.#deps.onOpened(this.#reason);
    this.#breakerOpen.abort();
  }

  #close(): void {
    this.#breakerOpen = new AbortController();
    const now = this.#deps.clock.now();
    this.#deps.onClosed(now - this.#probeBegan, now - this.#openedAt);
  }

  async #probeForBreaker(): Promise<void> {
    const probeId = ++this.#probes;
    this.#probeBegan = this.#deps.clock.now();
    const ok = await this.#probe();
    // Only the newest probe counts.
    if (probeId === this.#probes) this.#step({ type: 'probed', ok }, 'health check failed');
  }

  /**
   * Returns whether the network responds. A full local disk makes the probe unhealthy even though
   * other members responded, so `#lastOk` is checked too.
   */
  async #probe(): Promise<boolean> {
    const { network, clock, log } = this.#deps;
    this.#lastOk = undefined;
    let cancel: Cancel = () => {};
    const timeout = new Promise<never>((_resolve, reject) => {
      const probeMs = this.#options.probeMs + graceMs(clock);
      cancel = clock.after(probeMs, () =>
        reject(new BzzzError('TIMEOUT', `health check timed out after ${probeMs} ms`)),
      );
    });
    const probing = network.probe();
    probing.catch(() => {});
    try {
      const { status } = await Promise.race([probing, timeout]);
      return status === 'healthy' || this.#lastOk === true;
    } catch (err) {
      log.debug({ err }, 'network health check failed');
      return false;
    } finally {
      cancel();
    }
  }
}
