/**
 * Assembles the record store from its three backends: `mock` (local disk), `real` (the DHT) and
 * `hybrid` (the DHT behind a circuit breaker). It starts and stops the selected backend's
 * background work, and reports health and events.
 *
 * All three backends share one journal, the on-disk log of this host's own writes. While all
 * requests go to `mock`, the DHT backend is told that this node is the only member. It then still
 * serves peers' requests, but replicates nothing. When the network is used again, it replicates
 * everything that was written in the meantime.
 * @module
 */

import { BackendMeter, type ServingBackend } from '../../base/backend-meter.ts';
import type { PeerId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { Env, Service } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { type Choice, mainBackend, Switch } from '../../base/switch.ts';
import type { DhtDeps, DhtStore } from '../../dht/backends/dht-store.ts';
import type { HybridEvent, HybridOptions } from '../../dht/backends/hybrid-options.ts';
import { HybridStore } from '../../dht/backends/hybrid-store.ts';
import { LocalRecords } from '../../dht/backends/local-records.ts';
import { SwitchedStore } from '../../dht/backends/switched-store.ts';
import type { Counters } from '../../dht/counters.ts';
import type { HealthStatus } from '../../dht/health.ts';
import { toHealthStatus } from '../../dht/health.ts';
import type { Rules } from '../../dht/rules.ts';
import type { Journal } from '../../dht/storage/journal.ts';
import type { ValidatingDatastore } from '../../dht/storage/validating-datastore.ts';
import type { SwitchedComponent } from './backends.ts';

export interface RecordBackendsOptions {
  readonly choice: Choice;
  readonly hybrid: HybridOptions;
}

export interface RecordBackendsDeps extends Env {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly rules: Rules;
  readonly datastore: ValidatingDatastore;
  readonly journal: Journal;
  readonly counters: Counters;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** Creates the DHT backend, which must get the list of members from `view` only. */
  readonly dht: (view: Required<Pick<DhtDeps, 'members' | 'isLocal'>>) => DhtStore;
}

/** The store is usable before `start`, which only starts the background work. */
export class RecordBackends implements Service, SwitchedComponent {
  readonly name = 'records';
  readonly choice: Switch;
  readonly meter: BackendMeter;
  /** Routes each call to the selected backend. */
  readonly store: SwitchedStore;
  readonly dht: DhtStore;
  readonly hybrid: HybridStore;
  readonly #deps: RecordBackendsDeps;
  #localHealth: HealthStatus;
  #running = false;
  #isHybridStarted = false;
  /** Serializes the starts and stops of the hybrid backend. */
  readonly #transitions = new SerialQueue();

  constructor(options: RecordBackendsOptions, deps: RecordBackendsDeps) {
    const { clock, log } = deps;
    this.#deps = deps;
    this.choice = new Switch('dht', options.choice);
    this.dht = deps.dht({ members: () => this.members(), isLocal: () => !this.store.usesNetwork });
    const local = new LocalRecords(deps);
    this.hybrid = new HybridStore(options.hybrid, { dht: this.dht, local, clock, log });
    this.meter = new BackendMeter('dht', () => this.hybrid.counts());
    this.store = new SwitchedStore({
      choice: this.choice,
      meter: this.meter,
      clock,
      backends: { mock: local, real: this.dht, hybrid: this.hybrid },
      network: (inUse) => this.#network(inUse),
    });
    this.hybrid.onChange((event) => this.#report(event));
    this.choice.onChange(() => this.#switchHybrid());
    this.#localHealth = toHealthStatus({
      component: 'dht',
      backend: 'mock',
      status: 'degraded',
      reason: 'waiting for the first health check',
      wallMs: clock.wallMs(),
    });
  }

  /** Returns the cluster's members, or only this node while all requests go to `mock`. */
  members(): readonly PeerId[] {
    const { members, self } = this.#deps;
    return this.store.usesNetwork ? members() : [self];
  }

  get hybridBackend(): ServingBackend {
    return this.hybrid.hasFallenBack ? 'mock' : 'real';
  }

  async start(): Promise<void> {
    this.#running = true;
    await this.dht.start();
    this.#switchHybrid();
    await this.#transitions.idle();
  }

  async stop(): Promise<void> {
    this.#running = false;
    this.#switchHybrid();
    await this.#transitions.idle();
    await this.store.close();
    await this.dht.stop();
  }

  configure(options: HybridOptions): void {
    this.hybrid.configure(options);
  }

  async probe(): Promise<HealthStatus> {
    const health = await this.store.probe();
    if (health.backend === 'mock') this.#localHealth = health;
    return health;
  }

  /** The result of the selected backend's last probe. */
  get health(): HealthStatus {
    const backend = mainBackend(this.choice.state);
    if (backend === 'mock') return this.#localHealth;
    return backend === 'hybrid' ? this.hybrid.health : this.dht.health;
  }

  #network(inUse: boolean): void {
    if (inUse) this.dht.republishSoon();
  }

  /** Starts or stops the hybrid backend, so that it runs only while it is selected. */
  #switchHybrid(): void {
    void this.#transitions.run(async () => {
      const wanted = this.#running && mainBackend(this.choice.state) === 'hybrid';
      if (wanted === this.#isHybridStarted) return;
      this.#isHybridStarted = wanted;
      try {
        await (wanted ? this.hybrid.start() : this.hybrid.stop());
      } catch (thrown) {
        // The next backend switch tries again. Until then, `hybrid` works without its health
        // probes.
        this.#isHybridStarted = !wanted;
        const { code, message } = toBzzzError(thrown);
        this.#deps.log.error(
          { code, message, hint: 'run `bzzz backend show` to see which backend is in use' },
          'failed to switch the record store backend',
        );
      }
    });
  }

  #report(event: HybridEvent): void {
    const { type, ...data } = event;
    const kind = type === 'dead_letter' ? type : `backend.${type}`;
    this.#deps.log.info({ ...data }, `record store event: ${type}`);
    this.#deps.emit(kind, { component: 'dht', ...data });
  }
}
