/**
 * The record store that the node uses. It passes each call to the backend that the switch chooses
 * for the record.
 *
 * No switch may fail a call or lose a write. Therefore all backends stay open and share one
 * journal, and a call ends on the backend on which it began. After a switch to the network, a pass
 * copies the records that were written locally. Another pass follows when the last local write that
 * was still running at the switch has ended.
 * @module
 */
import type { BackendMeter } from '../../base/backend-meter.ts';
import type { PeerId } from '../../base/brands.ts';
import { type ErrorCode, toBzzzError } from '../../base/errors.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import { type Backend, mainBackend, type Switch, type SwitchState } from '../../base/switch.ts';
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
  /** They must share the disk and the journal. */
  readonly backends: Readonly<Record<Backend, RecordStore>>;
  readonly choice: Switch;
  /** Counts the calls on `mock` and `real`. The `hybrid` backend counts its own. */
  readonly meter: BackendMeter;
  readonly clock: Clock;
  /**
   * Called when calls begin or cease to use the network. Called again with `true` when local
   * records must be copied to it.
   */
  readonly network: (inUse: boolean) => void;
}

/** Errors that are no failures of a backend: mistakes of callers, and the end of the node. */
const NO_FAULT: ReadonlySet<ErrorCode> = new Set(['BAD_MESSAGE', 'DRAINING', 'TOO_LARGE']);

/** Counts running calls, so that the network stays in use until the last one has ended. */
export class SwitchedStore implements RecordStore {
  readonly #deps: SwitchedDeps;
  /** Running calls on `real` and `hybrid`. */
  #networkCalls = 0;
  /** Running writes on `mock`. */
  #localWrites = 0;
  /** Running writes on `mock` that began before the last switch to the network. */
  #lateWrites = 0;
  /** Generation of the switch's state since then. */
  #lateBefore = 0;
  #inUse: boolean;
  readonly #unsubscribe: Cancel;

  constructor(deps: SwitchedDeps) {
    this.#deps = deps;
    this.#inUse = wantsNetwork(deps.choice.state);
    this.#unsubscribe = deps.choice.onChange(({ before, after }) => this.#switched(before, after));
  }

  /** Whether the network is chosen, or a call that began while it was still runs. */
  get usesNetwork(): boolean {
    return this.#inUse;
  }

  /** @throws what the backend of this record throws. */
  put(
    namespace: string,
    suffix: string,
    value: Uint8Array,
    options?: PutOptions,
  ): Promise<PutOutcome> {
    const key = `${namespace}/${suffix}`;
    return this.#call(key, true, (store) => store.put(namespace, suffix, value, options));
  }

  get(
    namespace: string,
    suffix: string,
    options?: GetOptions,
  ): Promise<Found | Uncertain | undefined> {
    const key = `${namespace}/${suffix}`;
    return this.#call(key, false, (store) => store.get(namespace, suffix, options));
  }

  provide(cid: string, options?: ProviderOptions): Promise<void> {
    return this.#call(cid, true, (store) => store.provide(cid, options));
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
      // A reader that stops early is no failure.
      end.done(true);
    }
  }

  subscribe(listener: (stored: Stored) => void): Cancel {
    // Because the backends share the disk, each of them reports all changes.
    return this.#deps.backends.mock.subscribe(listener);
  }

  /** Probes the chosen backend. */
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

  async #call<T>(key: string, writes: boolean, work: (store: RecordStore) => Promise<T>) {
    const end = this.#begin(this.#deps.choice.backendFor(key), writes);
    try {
      const result = await work(this.#deps.backends[end.backend]);
      end.done(true);
      return result;
    } catch (thrown) {
      end.done(isNoFault(thrown));
      throw thrown;
    }
  }

  /**
   * Counts a call as running until its `done` is called. Further calls of `done` have no effect.
   */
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
    // `#switched` reports a switch to the network.
    if (!inUse) this.#deps.network(false);
  }
}

const wantsNetwork = (state: SwitchState): boolean => mainBackend(state) !== 'mock';

/** Whether some records that were local before use the network now. */
const movesToNetwork = (before: SwitchState, after: SwitchState): boolean =>
  wantsNetwork(after) && (!wantsNetwork(before) || after.chosen.percent > before.chosen.percent);

const isNoFault = (thrown: unknown): boolean => NO_FAULT.has(toBzzzError(thrown).code);
