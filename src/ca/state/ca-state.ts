/**
 * Everything that this host stores about one CA. It verifies what it is given, and uses no network,
 * so a restore can use it too.
 * @module
 */
import { compareBytes } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { CaFormat, Chain, ManagedKey } from '../types.ts';
import { Inventory } from './inventory.ts';
import { ListStore } from './list-store.ts';
import { type Change, chainRow, ROWS, type StateDeps } from './rows.ts';

export interface CaStateDeps extends Pick<StateDeps, 'kv' | 'clock' | 'log'> {
  readonly formatOf: (key: ManagedKey) => CaFormat;
}

/** The latest expiry wins. The bytes break a tie, so that all hosts choose the same chain. */
const isBetter = (chain: Chain, than: Chain): boolean =>
  (chain.until - than.until || compareBytes(chainRow.encode(than), chainRow.encode(chain))) > 0;

export class CaState {
  readonly inventory: Inventory;
  readonly lists: ListStore;
  readonly #deps: CaStateDeps;
  readonly #listeners: Listeners<Change>;
  readonly #queue = new SerialQueue();
  #key: ManagedKey;
  #format: CaFormat;
  #chain: Chain | undefined;
  #isWaiting = false;

  private constructor(key: ManagedKey, deps: CaStateDeps) {
    this.#deps = deps;
    this.#key = key;
    this.#format = deps.formatOf(key);
    this.#listeners = new Listeners(deps.log);
    const shared: StateDeps = {
      ...deps,
      key: () => this.#key,
      format: () => this.#format,
      onChange: (change) => this.#listeners.emit(change),
    };
    this.inventory = new Inventory(shared);
    this.lists = new ListStore(shared);
  }

  static async open(key: ManagedKey, deps: CaStateDeps): Promise<CaState> {
    const { keyId } = key;
    const state = new CaState(key, deps);
    await state.lists.load();
    await state.inventory.load();
    state.#isWaiting = (await deps.kv.get(ROWS.waiting(keyId))) !== undefined;
    const chain = await deps.kv.get(ROWS.chain(keyId));
    try {
      state.#chain = chain && chainRow.decode(chain);
    } catch (error) {
      deps.log.warn({ keyId, error: errorText(error) }, 'ignored a corrupt CA certificate');
    }
    return state;
  }

  get key(): ManagedKey {
    return this.#key;
  }

  get format(): CaFormat {
    return this.#format;
  }

  get chain(): Chain | undefined {
    return this.#chain;
  }

  /** Whether this host may have lost revocations in a restore. If so, it signs no list. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  onChange(listener: (change: Change) => void): Cancel {
    return this.#listeners.add(listener);
  }

  setKey(key: ManagedKey): void {
    this.#key = key;
    this.#format = this.#deps.formatOf(key);
  }

  /**
   * Stores the CA's certificate, unless the stored one lasts longer.
   * @throws BAD_REQUEST, DISK_FAILED.
   */
  addChain(certificates: readonly Uint8Array[]): Promise<void> {
    const { kv, clock } = this.#deps;
    return this.#queue.run(async () => {
      const chain = this.#format.x509?.verifyChain(certificates, clock.wallMs());
      if (chain === undefined)
        throw new BzzzError('BAD_REQUEST', `SSH CA ${this.#key.name} has no CA certificate`);
      if (this.#chain !== undefined && !isBetter(chain, this.#chain)) return;
      await kv.put(ROWS.chain(this.#key.keyId), chainRow.encode(chain), { sync: true });
      this.#chain = chain;
      this.#listeners.emit('chain');
    });
  }

  async resume(): Promise<void> {
    await this.#deps.kv.del(ROWS.waiting(this.#key.keyId), { sync: true });
    this.#isWaiting = false;
    this.#listeners.emit('waiting');
  }

  /** Deletes what has expired. The newest list limits the damage if this host's clock jumps ahead. */
  async prune(): Promise<void> {
    await this.lists.refresh();
    const { until = Infinity } = this.#key.isRetired ? {} : (this.lists.state.newest ?? {});
    await this.inventory.prune(Math.min(this.#deps.clock.wallMs(), until));
  }
}
