/**
 * The backend switch, health and metrics of a component that can work from this host's disk
 * (backend `mock`) or with the other members (backend `real`). The backend `hybrid` works with the
 * members while this host reaches a majority of them, and otherwise falls back to the disk for
 * requests that allow it. Two components use this class: `resolver`, which reads addresses, and
 * `sync`, which replicates writes.
 * @module
 */
import { BackendMeter, FallbackState, type ServingBackend } from '../../base/backend-meter.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { Cancel, Clock, Direct } from '../../base/ports.ts';
import { type Backend, mainBackend, Switch } from '../../base/switch.ts';
import { type HealthStatus, toHealthStatus } from '../../dht/health.ts';
import { majority } from '../../roster/entry.ts';
import type { RosterService } from '../../roster/service.ts';
import type { SwitchedComponent } from './backends.ts';

export interface MemberBackendsOptions {
  readonly component: 'resolver' | 'sync';
  /** The initial backend. */
  readonly backend: Backend;
  /** Returns why the component is degraded, if there is a reason other than too few connections. */
  readonly degradedReason?: () => string | undefined;
  /**
   * For each backend, the consequence of having too few members connected. It appears in the health
   * status.
   */
  readonly consequence: Readonly<Record<Exclude<Backend, 'mock'>, string>>;
}

export interface MemberBackendsDeps {
  readonly roster: Pick<RosterService, 'view' | 'status' | 'onChange'>;
  readonly direct: Pick<Direct, 'connected' | 'onPeer'>;
  readonly clock: Clock;
  /** Whether the operator has turned on the fallback for files. */
  readonly mayFallBack: () => boolean;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** Emits fallback and recovery events between `start` and `stop`. */
export class MemberBackends implements SwitchedComponent {
  readonly choice: Switch;
  readonly meter: BackendMeter;
  readonly #options: MemberBackendsOptions;
  readonly #deps: MemberBackendsDeps;
  /**
   * Whether a majority has been reachable at any time since the start. Until then, the lack of one
   * is not reported as a fallback, because the host is still connecting.
   */
  #hadMajority = false;
  readonly #fallback = new FallbackState();
  #errors = 0;
  #lastMs = 0;
  #subscriptions: readonly Cancel[] = [];

  constructor(options: MemberBackendsOptions, deps: MemberBackendsDeps) {
    const { component, backend } = options;
    this.#options = options;
    this.#deps = deps;
    this.choice = new Switch(component, { backend, percent: 100 });
    this.meter = new BackendMeter(component, () => this.#fallback);
  }

  start(): void {
    this.#subscriptions = [
      this.#deps.direct.onPeer(() => this.#update()),
      this.#deps.roster.onChange(() => this.#update()),
      this.choice.onChange(() => this.#update()),
    ];
    this.#update();
  }

  stop(): void {
    for (const end of this.#subscriptions) end();
  }

  /** Whether this host and its connected members form a majority. */
  get hasMajority(): boolean {
    const { roster, direct } = this.#deps;
    const all = roster.view.members.size;
    return roster.status === 'member' && direct.connected().length + 1 >= majority(all);
  }

  /** Whether a request for a file needs no quorum, if its caller has not chosen. */
  isOffline(backend: Backend): boolean {
    if (backend === 'hybrid') return this.#deps.mayFallBack() && !this.hasMajority;
    return backend === 'mock';
  }

  /** Describes the number of connected members, for error messages. */
  get connectivity(): string {
    const others = this.#deps.roster.view.members.size - 1;
    return `connected to ${this.#deps.direct.connected().length} of ${others} other hosts`;
  }

  get hybridBackend(): ServingBackend {
    return this.hasMajority ? 'real' : 'mock';
  }

  get health(): HealthStatus {
    const { component, consequence } = this.#options;
    const backend = mainBackend(this.choice.state);
    const part = {
      component,
      backend,
      wallMs: this.#deps.clock.wallMs(),
      ms: this.#lastMs,
      errors: this.#errors,
    };
    if (backend === 'mock' || this.hasMajority) {
      const reason = this.#options.degradedReason?.();
      if (reason === undefined) return toHealthStatus({ ...part, status: 'healthy' });
      return toHealthStatus({ ...part, status: 'degraded', reason });
    }
    const status = backend === 'real' ? 'failed' : 'degraded';
    return toHealthStatus({
      ...part,
      status,
      reason: `${this.connectivity}: ${consequence[backend]}`,
    });
  }

  /**
   * Runs a request on the backend selected for `key`, and records it in the metrics.
   * @param isLocal tells whether `hybrid` got the result without the network.
   * @param backend overrides the selection.
   */
  async serve<T>(
    key: string,
    work: (backend: Backend) => Promise<T>,
    isLocal: (result: T) => boolean,
    backend: Backend = this.choice.backendFor(key),
  ): Promise<T> {
    const { clock } = this.#deps;
    const started = clock.now();
    const count = (arm: ServingBackend, ok: boolean): void => {
      this.#lastMs = clock.now() - started;
      if (!ok) this.#errors++;
      this.meter.add(backend === 'hybrid' ? arm : backend, this.#lastMs, ok);
    };
    try {
      const result = await work(backend);
      count(isLocal(result) ? 'mock' : 'real', true);
      return result;
    } catch (thrown) {
      // Do not count errors with an HTTP status below 500 as failures. They are the caller's
      // mistakes, or valid results such as NOT_FOUND.
      count(this.hybridBackend, toBzzzError(thrown).http < 500);
      throw thrown;
    }
  }

  #update(): void {
    const { hasMajority } = this;
    this.#hadMajority ||= hasMajority;
    const isHybrid = mainBackend(this.choice.state) === 'hybrid';
    const change = this.#fallback.update(
      this.#hadMajority && !hasMajority && (isHybrid || this.#fallback.isActive),
    );
    const { component } = this.#options;
    if (change !== undefined) this.#deps.emit(`backend.${change}`, { component });
  }
}
