/**
 * The `hybrid` backend of the record store, which is the default. It wraps the `dht` backend in a
 * circuit breaker that decides whether calls use the network. It stores and retries nothing itself.
 * The *journal* is the local store of the records that this node wrote.
 *
 * | breaker           | put                                | get                                 |
 * | ----------------- | ---------------------------------- | ----------------------------------- |
 * | closed            | journal, then replicas on peers    | local disk first, then the network  |
 * | opens during call | returns with the replicas so far   | returns with the responses so far   |
 * | open              | journal only; `ack` is `local`     | local disk; on a miss, the network  |
 * |                   |                                    | for at most 1 s                     |
 *
 * Anti-entropy is suspended while the breaker is open. When the breaker closes, anti-entropy
 * resumes with the records that are below quorum. An acknowledgement never counts a replica that
 * was not read back.
 * @module
 */
import { FallbackState, type HybridCounts, RequestCounts } from '../../base/backend-meter.ts';
import type { Millis, PeerId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, Clock, Logger, Service } from '../../base/ports.ts';
import type { BacklogEvent } from '../anti-entropy/replicate.ts';
import type { HealthStatus } from '../health.ts';
import { toHealthStatus } from '../health.ts';
import type {
  Found,
  GetOptions,
  ProviderOptions,
  PutOptions,
  PutOutcome,
  RecordStore,
  Stored,
  Uncertain,
} from '../store.ts';
import { closedError } from '../store.ts';
import type { DhtStore } from './dht-store.ts';
import { type HybridEvent, type HybridOptions, withDefaults } from './hybrid-options.ts';
import { NetworkMonitor } from './network-monitor.ts';

export interface HybridDeps {
  readonly dht: DhtStore;
  /** Checks the disk without using the network. */
  readonly local: Pick<RecordStore, 'probe'>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Timeout of network reads while the breaker is open. */
const OPEN_READ_MS = 1_000;

/** `start` and `stop` affect only the breaker. The caller must close the `dht` backend. */
export class HybridStore implements RecordStore, Service {
  readonly name = 'hybrid';
  readonly #deps: HybridDeps;
  readonly #monitor: NetworkMonitor;
  readonly #listeners: Listeners<HybridEvent>;
  /**
   * Request metrics, labelled with the backend names of the settings: `mock` for calls served from
   * the disk, and `real` for calls that needed the network.
   */
  readonly #requestCounts = new RequestCounts();
  /** Running calls. */
  readonly #calls = new Set<Promise<unknown>>();
  #unsubscribe: Cancel | undefined;
  readonly #fallback = new FallbackState();
  #dropped = 0;
  #isFullReported = false;
  /** When the breaker closed. Undefined once all earlier writes have reached a quorum. */
  #catchingUpSince: Millis | undefined;
  #closed = false;
  #errors = 0;
  #health: HealthStatus;

  constructor(options: HybridOptions, deps: HybridDeps) {
    const { dht, clock, log } = deps;
    this.#deps = deps;
    this.#listeners = new Listeners(log);
    this.#monitor = new NetworkMonitor(withDefaults(options), {
      network: dht,
      clock,
      log,
      onOpened: (reason) => this.#onOpened(reason),
      onClosed: (ms, downMs) => this.#onClosed(ms, downMs),
    });
    this.#health = this.#status('degraded', 0, 'waiting for the first health check');
  }

  /** Changes the breaker's thresholds and timing. */
  configure(options: HybridOptions): void {
    this.#monitor.configure(withDefaults(options));
  }

  async start(): Promise<void> {
    const { dht } = this.#deps;
    this.#unsubscribe ??= dht.onBacklog((event) => this.#onBacklog(event));
    this.#monitor.start();
    dht.useNetwork(!this.#monitor.isOpen);
  }

  /** Stops the breaker and lets anti-entropy use the network, even if the breaker was open. */
  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#monitor.stop();
    this.#deps.dht.useNetwork(true);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.stop();
  }

  /**
   * @throws BAD_MESSAGE, DISK_FAILED, BUSY, NO_QUORUM (the value stays in the journal), DRAINING.
   */
  put(
    namespace: string,
    suffix: string,
    value: Uint8Array,
    options: PutOptions = {},
  ): Promise<PutOutcome> {
    return this.#call((breakerOpen) =>
      this.#deps.dht.put(namespace, suffix, value, { ...options, breakerOpen }),
    );
  }

  /**
   * Reads from this node's disk, the network, or both.
   * @throws the same errors as `put`.
   */
  async get(
    namespace: string,
    suffix: string,
    options: GetOptions = {},
  ): Promise<Found | Uncertain | undefined> {
    const { dht } = this.#deps;
    const { breakerOpen } = this.#monitor;
    const { localOnly = false, merge = false, timeoutMs = OPEN_READ_MS } = options;
    const found = await this.#call(
      () => dht.get(namespace, suffix, { ...options, breakerOpen }),
      (response) => !localOnly && (merge || response?.source !== 'local'),
    );
    if (found?.value !== undefined || localOnly || !breakerOpen.aborted) return found;
    // The breaker is open, but other members may still be reachable and have the record.
    return dht.get(namespace, suffix, { ...options, timeoutMs: Math.min(timeoutMs, OPEN_READ_MS) });
  }

  /**
   * Unreachable members receive the provider record when kad-dht republishes it, about a day later.
   * @throws BAD_MESSAGE, DRAINING.
   */
  provide(cid: string, options: ProviderOptions = {}): Promise<void> {
    return this.#call((breakerOpen) => this.#deps.dht.provide(cid, { ...options, breakerOpen }));
  }

  /** @throws BAD_MESSAGE, DRAINING. */
  async *findProviders(cid: string, options: ProviderOptions = {}): AsyncGenerator<PeerId> {
    this.#requireOpen();
    yield* this.#deps.dht.findProviders(cid, {
      ...options,
      breakerOpen: this.#monitor.breakerOpen,
    });
  }

  subscribe(listener: (stored: Stored) => void): Cancel {
    return this.#deps.dht.subscribe(listener);
  }

  /** Calls `listener` for each event, in order. */
  onChange(listener: (event: HybridEvent) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * Checks the disk and the network. The status is `failed` if the disk fails, and `degraded` while
   * the breaker is open.
   */
  async probe(): Promise<HealthStatus> {
    this.#requireOpen();
    const { clock, local } = this.#deps;
    const started = clock.now();
    const disk = await local.probe();
    const responses = await this.#monitor.check();
    const ms = clock.now() - started;
    if (disk.status !== 'healthy') this.#health = this.#status('failed', ms, disk.reason);
    else if (responses && !this.#monitor.isOpen) this.#health = this.#status('healthy', ms);
    else this.#health = this.#status('degraded', ms, this.#reason());
    if (this.#health.status !== 'healthy') this.#errors++;
    return this.#health;
  }

  /** The result of the last probe, downgraded to `degraded` while the breaker is open. */
  get health(): HealthStatus {
    if (!this.#monitor.isOpen || this.#health.status === 'failed') return this.#health;
    return { ...this.#health, status: 'degraded', reason: this.#reason() };
  }

  /** Whether the breaker is open. */
  get hasFallenBack(): boolean {
    return this.#monitor.isOpen;
  }

  /** Returns the counts since the start. */
  counts(): HybridCounts {
    const { fallbacks, recoveries } = this.#fallback;
    return { byBackend: this.#requestCounts, fallbacks, recoveries };
  }

  /**
   * Runs a call and records it in the metrics.
   * @param needsNetwork tells whether a result came from the network.
   */
  async #call<T>(
    work: (breakerOpen: AbortSignal) => Promise<T>,
    needsNetwork: (response: T) => boolean = () => true,
  ): Promise<T> {
    this.#requireOpen();
    const { clock } = this.#deps;
    const { breakerOpen, isOpen } = this.#monitor;
    const started = clock.now();
    const call = work(breakerOpen);
    this.#calls.add(call);
    const count = (isNeeded: boolean): void => {
      const ms = clock.now() - started;
      if (isNeeded && !isOpen) this.#requestCounts.add('real', ms, !breakerOpen.aborted);
      if (!isNeeded || breakerOpen.aborted) this.#requestCounts.add('mock', ms, true);
    };
    try {
      const response = await call;
      count(needsNetwork(response));
      return response;
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      if (code === 'NO_QUORUM') count(true);
      else if (code !== 'BAD_MESSAGE') {
        // Any other error comes from the disk. An invalid value is the caller's mistake and is not
        // counted.
        this.#errors++;
        this.#requestCounts.add('mock', clock.now() - started, false);
      }
      throw thrown;
    } finally {
      this.#calls.delete(call);
    }
  }

  #onOpened(reason: string): void {
    const { clock, dht } = this.#deps;
    const started = clock.now();
    this.#fallback.update(true);
    this.#errors++;
    this.#isFullReported = false;
    dht.useNetwork(false);
    // The running calls are about to be aborted. The event reports how long the slowest one takes
    // to return.
    void Promise.allSettled([...this.#calls]).then(() => {
      this.#listeners.emit({ type: 'fallback', ms: clock.now() - started, reason });
    });
  }

  #onClosed(ms: number, downMs: number): void {
    const { clock, dht } = this.#deps;
    this.#fallback.update(false);
    this.#listeners.emit({ type: 'recovery', ms, downMs });
    this.#catchingUpSince = dht.belowQuorum > 0 ? clock.now() : undefined;
    dht.useNetwork(true);
  }

  #onBacklog(event: BacklogEvent): void {
    const { clock } = this.#deps;
    if (event.type === 'refused') return void this.#checkRefused(event.name, event.attempts);
    if (event.type === 'dropped') {
      this.#dropped++;
      if (!this.#monitor.isOpen || this.#isFullReported) return;
      this.#isFullReported = true;
      this.#listeners.emit({ type: 'queue_full', dropped: this.#dropped });
    } else if (this.#catchingUpSince !== undefined && !this.#monitor.isOpen) {
      this.#listeners.emit({ type: 'replayed', ms: clock.now() - this.#catchingUpSince });
      this.#catchingUpSince = undefined;
    }
  }

  /**
   * Checks why a record keeps failing to reach a quorum. If a probe does reach one, the members
   * must be rejecting that record, and it is reported as a dead letter.
   */
  async #checkRefused(name: string, attempts: number): Promise<void> {
    const { dht, clock, log } = this.#deps;
    try {
      if ((await dht.probe()).status !== 'healthy') return;
    } catch (err) {
      log.debug({ err, record: name }, 'health check failed while diagnosing a rejected record');
      return;
    }
    const reason = 'the other hosts are reachable but rejected the record';
    const wallMs = Math.max(0, Math.trunc(clock.wallMs()));
    const record = { id: `put ${name}`, kind: 'put', name } as const;
    const letter = { ...record, code: 'NO_QUORUM', reason, attempts, wallMs } as const;
    this.#listeners.emit({ type: 'dead_letter', letter });
  }

  #reason(): string {
    const { reason } = this.#monitor;
    return `the network is unavailable (${reason}); records waiting for replication: ${this.#deps.dht.belowQuorum}`;
  }

  #requireOpen(): void {
    if (this.#closed) throw closedError();
  }

  #status(status: HealthStatus['status'], ms: number, reason?: string): HealthStatus {
    const wallMs = this.#deps.clock.wallMs();
    const part = { component: 'dht', backend: 'hybrid', status, reason } as const;
    return toHealthStatus({ ...part, wallMs, ms, errors: this.#errors });
  }
}
