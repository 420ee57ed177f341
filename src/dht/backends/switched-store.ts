/**
 * The record store that the rest of the node uses. It routes each call to one of three backends:
 * `mock` (local disk), `real` (the DHT) or `hybrid` (the DHT behind a circuit breaker). The
 * operator can switch backends at run time, for all records or for a percentage of them.
 *
 * Switching must not fail a call or lose a write. All backends therefore stay open and write to the
 * same local store (the *journal*), and a call finishes on the backend on which it started. After a
 * switch to the network, an anti-entropy pass replicates the records that were written locally. A
 * second pass follows once the local writes that were in flight during the switch have finished.
 * @module
 */
import type { BackendMeter } from '../../base/backend-meter.ts';
import type { PeerId } from '../../base/brands.ts';
import { type ErrorCode, toBzzzError } from '../../base/errors.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import {
  type Backend,
  backendFor,
  mainBackend,
  type Switch,
  type SwitchState,
} from '../../base/switch.ts';
import type { HealthStatus } from '../health.ts';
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

export interface SwitchedDeps {
  /** All backends must share the same disk and journal. */
  readonly backends: Readonly<Record<Backend, RecordStore>>;
  readonly choice: Switch;
  /** Counts the calls on `mock` and `real`. The `hybrid` backend counts its own. */
  readonly meter: BackendMeter;
  readonly clock: Clock;
  /**
   * Called when calls start or stop using the network. Called again with `true` whenever local
   * records need to be replicated.
   */
  readonly network: (inUse: boolean) => void;
}

/** Errors that are not the backend's fault: the caller's mistakes, and shutdown. */
const NO_FAULT: ReadonlySet<ErrorCode> = new Set(['BAD_MESSAGE', 'DRAINING', 'TOO_LARGE']);

/** Counts in-flight calls, so that the network stays in use until the last one has finished. */
export class SwitchedStore implements RecordStore {
  readonly #deps: SwitchedDeps;
  /** In-flight calls on `real` and `hybrid`. */
  #networkCalls = 0;
  /** In-flight writes on `mock`. */
  #localWrites = 0;
  /** In-flight writes on `mock` that started before the last switch to the network. */
  #lateWrites = 0;
  /** The generation (a counter of backend switches) after the last switch to the network. */
  #lateBefore = 0;
  #inUse: boolean;
  readonly #unsubscribe: Cancel;

  constructor(deps: SwitchedDeps) {
    this.#deps = deps;
    this.#inUse = wantsNetwork(deps.choice.state);
    this.#unsubscribe = deps.choice.onChange(({ before, after }) => this.#switched(before, after));
  }

  /** Whether a network backend is selected, or a call on one is still in flight. */
  get usesNetwork(): boolean {
    return this.#inUse;
  }

  /**
   * Runs a request that consists of several steps, such as storing blocks and then their list. If
   * the network is in use now, it stays in use until the request ends.
   * @param work must pass `selection` to its puts.
   */
  async request<T>(work: (selection: SwitchState) => Promise<T>): Promise<T> {
    const selection = this.#deps.choice.state;
    if (!wantsNetwork(selection)) return work(selection);
    this.#networkCalls++;
    try {
      return await work(selection);
    } finally {
      this.#networkCalls--;
      this.#settle();
    }
  }

  /** @throws the errors of the selected backend. */
  put(
    namespace: string,
    suffix: string,
    value: Uint8Array,
    options?: PutOptions,
  ): Promise<PutOutcome> {
    const key = `${namespace}/${suffix}`;
    const { selection } = options ?? {};
    // A request that began on `mock` may use the network now, which saves replicating it later.
    const pinned = selection && wantsNetwork(selection) ? backendFor(selection, key) : undefined;
    const backend = pinned ?? this.#deps.choice.backendFor(key);
    return this.#call(backend, true, (store) => store.put(namespace, suffix, value, options));
  }

  get(
    namespace: string,
    suffix: string,
    options?: GetOptions,
  ): Promise<Found | Uncertain | undefined> {
    const key = `${namespace}/${suffix}`;
    return this.#call(this.#deps.choice.backendFor(key), false, (store) =>
      store.get(namespace, suffix, options),
    );
  }

  provide(cid: string, options?: ProviderOptions): Promise<void> {
    return this.#call(this.#deps.choice.backendFor(cid), true, (store) =>
      store.provide(cid, options),
    );
  }

  async *findProviders(cid: string, options?: ProviderOptions): AsyncGenerator<PeerId> {
    const end = this.#begin(this.#deps.choice.backendFor(cid), false);
    try {
      yield* this.#deps.backends[end.backend].findProviders(cid, options);
      end.done(true);
    } catch (thrown) {
      end.done(isNoFault(thrown));
      throw thrown;
    } finally {
      // A consumer that stops iterating early is not a failure.
      end.done(true);
    }
  }

  subscribe(listener: (stored: Stored) => void): Cancel {
    // The backends share the disk, so any one of them reports all changes.
    return this.#deps.backends.mock.subscribe(listener);
  }

  /** Probes the selected backend. */
  async probe(): Promise<HealthStatus> {
    const backend = mainBackend(this.#deps.choice.state);
    const end = this.#begin(backend, false);
    try {
      const health = await this.#deps.backends[backend].probe();
      end.done(health.status !== 'failed');
      return { ...health, backend };
    } catch (thrown) {
      end.done(isNoFault(thrown));
      throw thrown;
    }
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    const { hybrid, real, mock } = this.#deps.backends;
    await hybrid.close();
    await real.close();
    await mock.close();
  }

  async #call<T>(backend: Backend, writes: boolean, work: (store: RecordStore) => Promise<T>) {
    const end = this.#begin(backend, writes);
    try {
      const result = await work(this.#deps.backends[end.backend]);
      end.done(true);
      return result;
    } catch (thrown) {
      end.done(isNoFault(thrown));
      throw thrown;
    }
  }

  /** Counts a call as in flight until `done` is called. `done` is idempotent. */
  #begin(backend: Backend, writes: boolean) {
    const { clock, meter, choice } = this.#deps;
    const local = backend === 'mock';
    const { generation } = choice.state;
    const started = clock.now();
    let open = true;
    if (!local) this.#networkCalls++;
    else if (writes) this.#localWrites++;
    const done = (ok: boolean): void => {
      if (!open) return;
      open = false;
      if (backend !== 'hybrid') meter.add(backend, clock.now() - started, ok);
      if (!local) this.#networkCalls--;
      else if (writes) this.#writeEnded(generation);
      this.#settle();
    };
    return { backend, done };
  }

  #switched(before: SwitchState, after: SwitchState): void {
    this.#settle();
    if (!movesToNetwork(before, after)) return;
    this.#lateWrites = this.#localWrites;
    this.#lateBefore = after.generation;
    this.#deps.network(true);
  }

  #writeEnded(generation: number): void {
    this.#localWrites--;
    if (generation >= this.#lateBefore || this.#lateWrites === 0) return;
    this.#lateWrites--;
    if (this.#lateWrites === 0 && wantsNetwork(this.#deps.choice.state)) this.#deps.network(true);
  }

  #settle(): void {
    const inUse = wantsNetwork(this.#deps.choice.state) || this.#networkCalls > 0;
    if (inUse === this.#inUse) return;
    this.#inUse = inUse;
    // `#switched` already reports when the network comes into use.
    if (!inUse) this.#deps.network(false);
  }
}

const wantsNetwork = (state: SwitchState): boolean => mainBackend(state) !== 'mock';

/** Whether the switch moves any records from the local backend to the network. */
const movesToNetwork = (before: SwitchState, after: SwitchState): boolean =>
  wantsNetwork(after) && (!wantsNetwork(before) || after.chosen.percent > before.chosen.percent);

const isNoFault = (thrown: unknown): boolean => NO_FAULT.has(toBzzzError(thrown).code);
