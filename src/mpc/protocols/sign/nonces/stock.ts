/**
 * The secret nonce pairs that this node, as a holder, has issued to drivers in advance.
 *
 * Nonces exist only in this table: never in a message, a log or a file, and in no state that is
 * printed or encoded (N3). A pair leaves the table before it is used, and can never be taken twice
 * (N1, N2).
 * @module
 */
import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { KeyEpoch, NonceLimits, TakenPair } from './types.ts';

/** The pairs that were issued to one driver for one key epoch. */
interface DriverList {
  /** Number of the driver's process run that they were issued to. */
  readonly driverBoot: number;
  readonly keyId: KeyId;
  readonly epoch: number;
  readonly driver: PeerId;
  /** By pair number, in order of issue. */
  readonly pairs: Map<number, TakenPair>;
}

/** @property wipe destroys a pair: `Suite.wipeNonces` of the key's suite. */
export interface StockDeps {
  readonly limits: NonceLimits;
  readonly wipe: (pair: TakenPair) => void;
}

const nameOf = ({ keyId, epoch }: KeyEpoch, driver: PeerId): string =>
  `${keyId}/${epoch}/${driver}`;

/** All issued pairs. When it is full, the oldest are wiped. */
export class NonceStock {
  readonly #deps: StockDeps;
  /** In order of use, the least recently used first. */
  readonly #lists = new Map<string, DriverList>();
  #seq = 0;

  constructor(deps: StockDeps) {
    this.#deps = deps;
  }

  /** Number of pairs, over all keys and drivers. */
  get size(): number {
    return [...this.#lists.values()].reduce((sum, { pairs }) => sum + pairs.size, 0);
  }

  /**
   * Stores a pair for one driver. If the driver was restarted, it has lost the commitments to its
   * old pairs, and those are wiped.
   * @returns the pair's number.
   */
  add(keyEpoch: KeyEpoch, driver: PeerId, driverBoot: number, pair: TakenPair): number {
    const name = nameOf(keyEpoch, driver);
    const known = this.#lists.get(name);
    if (known !== undefined && known.driverBoot !== driverBoot) this.#drop(name, known);
    const { keyId, epoch } = keyEpoch;
    const list = this.#lists.get(name) ?? {
      keyId,
      epoch,
      driver,
      driverBoot,
      pairs: new Map<number, TakenPair>(),
    };
    this.#lists.delete(name);
    this.#lists.set(name, list);
    const seq = ++this.#seq;
    list.pairs.set(seq, pair);
    this.#bound(list);
    return seq;
  }

  /** Removes a pair and returns it. No later call can return it again (N1, N2). */
  take(keyEpoch: KeyEpoch, driver: PeerId, seq: number): TakenPair | undefined {
    const pairs = this.#lists.get(nameOf(keyEpoch, driver))?.pairs;
    const pair = pairs?.get(seq);
    pairs?.delete(seq);
    return pair;
  }

  /** Wipes the lists that `useless` selects. */
  prune(useless: (keyEpoch: KeyEpoch, driver: PeerId) => boolean): void {
    for (const [name, list] of this.#lists) {
      if (useless(list, list.driver)) this.#drop(name, list);
    }
  }

  /** Wipes everything. */
  clear(): void {
    this.prune(() => true);
  }

  #bound({ pairs }: DriverList): void {
    const { limits, wipe } = this.#deps;
    for (const [seq, pair] of pairs) {
      if (pairs.size <= limits.stockPairs) break;
      pairs.delete(seq);
      wipe(pair);
    }
    for (const [name, oldest] of this.#lists) {
      if (this.#lists.size <= limits.lists) break;
      this.#drop(name, oldest);
    }
  }

  #drop(name: string, { pairs }: DriverList): void {
    this.#lists.delete(name);
    for (const pair of pairs.values()) this.#deps.wipe(pair);
    pairs.clear();
  }
}
