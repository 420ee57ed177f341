/**
 * Everything that this host stores about one CA. It verifies what it is given, and uses no network,
 * so a restore can use it too.
 * @module
 */
import { compareBytes } from '../../base/bytes.ts';
import { decode, encode } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { CaFormat, Chain, ManagedKey, Serial } from '../types.ts';
import { CertificateInventory } from './inventory.ts';
import { ListStore } from './list-store.ts';
import { RevocationTotals, UnknownSerials } from './revocation-quota.ts';
import { RevokedKeys } from './revoked-keys.ts';
import { type Change, chainRow, ROWS, type StateDeps, timeField } from './rows.ts';

export interface CaStateDeps extends Pick<StateDeps, 'kv' | 'clock' | 'log' | 'isMemoryFull'> {
  readonly formatOf: (key: ManagedKey) => CaFormat;
}

/** The latest expiry wins. The bytes break a tie, so that all hosts choose the same chain. */
const isBetter = (chain: Chain, than: Chain): boolean =>
  (chain.until - than.until || compareBytes(chainRow.encode(than), chainRow.encode(chain))) > 0;

/** The row `waiting` has a time only if a restore wrote it. */
const savedAtSchema = timeField.optional().catch(undefined);

export class CaState {
  readonly inventory: CertificateInventory;
  readonly lists: ListStore;
  readonly revocationTotals: RevocationTotals;
  readonly unknownSerials: UnknownSerials;
  readonly revokedKeys: RevokedKeys;
  readonly #deps: CaStateDeps;
  readonly #listeners: Listeners<Change>;
  readonly #queue = new SerialQueue();
  #key: ManagedKey;
  #format: CaFormat;
  #chain: Chain | undefined;
  #firstChain: Chain | undefined;
  #isWaiting = false;
  #savedAtMs: number | undefined;
  #formerKey: ManagedKey | undefined;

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
    this.inventory = new CertificateInventory(shared, (serial) =>
      this.lists.state.entries.has(serial),
    );
    this.lists = new ListStore(shared);
    this.revocationTotals = new RevocationTotals(shared, () => this.lists.state);
    this.unknownSerials = new UnknownSerials(shared);
    this.revokedKeys = new RevokedKeys(shared, this.inventory, () => this.lists.state);
  }

  static async open(key: ManagedKey, deps: CaStateDeps): Promise<CaState> {
    const { keyId } = key;
    const state = new CaState(key, deps);
    await state.lists.load();
    await state.inventory.load();
    await state.revocationTotals.load();
    await state.revokedKeys.load();
    const waiting = await deps.kv.get(ROWS.waiting(keyId));
    state.#isWaiting = waiting !== undefined;
    const chain = await deps.kv.get(ROWS.chain(keyId));
    const firstChain = await deps.kv.get(ROWS.firstChain(keyId));
    try {
      state.#chain = chain && chainRow.decode(chain);
      state.#savedAtMs = waiting && decode('restore time', savedAtSchema, waiting, 16);
      state.#firstChain = firstChain && chainRow.decode(firstChain);
    } catch (error) {
      deps.log.warn({ keyId, error: errorText(error) }, 'ignored a corrupt CA row');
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

  /** Whether this host may lack revocations, as a restored or new holder. If so, it signs no list. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** `cert adopt` uploads the chain after the earlier lists, so until then revocations may be missing. */
  get isAdopting(): boolean {
    return this.#key.isAdopted && this.#format.x509 !== undefined && this.#chain === undefined;
  }

  /** While this host is waiting after a restore, the time of the backup or snapshot. */
  get savedAtMs(): number | undefined {
    return this.#savedAtMs;
  }

  /** While this host is waiting as a new holder, the key before the reshare. A restart forgets it. */
  get formerKey(): ManagedKey | undefined {
    return this.#formerKey;
  }

  /** Whether revoking this serial could revoke the CA's original root, or a renewed one. */
  isRootSerial(serial: Serial): boolean {
    const { x509 } = this.#format;
    return [this.#chain, this.#firstChain].some((chain) => x509?.isRootSerial(serial, chain));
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
      if (this.#chain !== undefined && this.#firstChain === undefined) {
        await kv.put(ROWS.firstChain(this.#key.keyId), chainRow.encode(this.#chain), {
          sync: true,
        });
        this.#firstChain = this.#chain;
      }
      await kv.put(ROWS.chain(this.#key.keyId), chainRow.encode(chain), { sync: true });
      this.#chain = chain;
      this.#listeners.emit('chain');
    });
  }

  /**
   * This host's part in confirming a revocation, after it has stored the list.
   * @returns the floor of the serials (list-store.ts), unless this host cannot promise one.
   */
  async confirm(serials: readonly Serial[], isRoutine: boolean): Promise<bigint | undefined> {
    if (!isRoutine) await this.revokedKeys.unmark(serials);
    return this.#isWaiting ? undefined : this.lists.floorOf(serials);
  }

  /**
   * Makes this host wait, as a restore does.
   * @param formerKey given if the reason is that this host has become a holder.
   */
  async suspend(formerKey?: ManagedKey): Promise<void> {
    this.#formerKey = formerKey;
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.#listeners.emit('waiting');
    await this.#deps.kv.put(ROWS.waiting(this.#key.keyId), encode(true), {
      sync: true,
      retry: true,
    });
  }

  async resume(): Promise<void> {
    await this.#deps.kv.del(ROWS.waiting(this.#key.keyId), { sync: true });
    this.#isWaiting = false;
    this.#savedAtMs = undefined;
    this.#formerKey = undefined;
    this.#listeners.emit('waiting');
  }

  /**
   * Deletes expired state. If this host's clock jumped ahead by a year, valid certificates would
   * look expired and be deleted from the inventory. So the cutoff is never later than the end of the
   * newest revocation list, which the other holders checked against their own clocks. A retired CA
   * signs no more lists, and uses the clock alone.
   */
  async prune(): Promise<void> {
    await this.lists.refresh();
    await this.revocationTotals.prune();
    await this.revokedKeys.prune();
    const { until = Infinity } = this.#key.isRetired ? {} : (this.lists.state.newest ?? {});
    await this.inventory.prune(Math.min(this.#deps.clock.wallMs(), until));
  }
}
