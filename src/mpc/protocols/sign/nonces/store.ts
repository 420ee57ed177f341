/**
 * The signer's side of FROST preprocessing: the secret nonce pairs whose commitments this node has
 * sent to coordinators in advance.
 *
 * Nonces exist only in this in-memory store. They never appear in a message, log, file or any state
 * that is printed or encoded (invariant N3 in src/INVARIANTS.md). A pair is removed before it is
 * used, so it cannot be taken twice (invariants N1 and N2).
 * @module
 */
import type { KeyId, PeerId } from '../../../../base/brands.ts';
import type { KeyEpoch, NonceLimits, TakenPair } from './types.ts';

/** The pairs issued to one coordinator for one key epoch (generation of shares). */
interface CoordinatorList {
  /** The number of times that the coordinator's daemon had started when the pairs were issued. */
  readonly coordinatorBoot: number;
  readonly keyId: KeyId;
  readonly epoch: number;
  readonly coordinator: PeerId;
  /** Keyed by sequence number, oldest first. */
  readonly pairs: Map<number, TakenPair>;
}

/** @property wipe erases a pair, using `FrostSuite.wipeNonces` of the key's suite. */
export interface NonceStoreDeps {
  readonly limits: NonceLimits;
  readonly wipe: (pair: TakenPair) => void;
}

const listKey = ({ keyId, epoch }: KeyEpoch, coordinator: PeerId): string =>
  `${keyId}/${epoch}/${coordinator}`;

/** When the store is full, the oldest pairs are wiped. */
export class NonceStore {
  readonly #deps: NonceStoreDeps;
  /** Least recently used first. */
  readonly #lists = new Map<string, CoordinatorList>();
  #seq = 0;

  constructor(deps: NonceStoreDeps) {
    this.#deps = deps;
  }

  /** Total number of pairs for all keys and coordinators. */
  get size(): number {
    return [...this.#lists.values()].reduce((sum, { pairs }) => sum + pairs.size, 0);
  }

  /**
   * Stores a pair and returns its sequence number. If the coordinator has restarted, it has lost
   * its old commitments, so the matching pairs are wiped.
   */
  add(keyEpoch: KeyEpoch, coordinator: PeerId, coordinatorBoot: number, pair: TakenPair): number {
    const name = listKey(keyEpoch, coordinator);
    const known = this.#lists.get(name);
    if (known !== undefined && known.coordinatorBoot !== coordinatorBoot) this.#drop(name, known);
    const { keyId, epoch } = keyEpoch;
    const list = this.#lists.get(name) ?? {
      keyId,
      epoch,
      coordinator,
      coordinatorBoot,
      pairs: new Map<number, TakenPair>(),
    };
    this.#lists.delete(name);
    this.#lists.set(name, list);
    const seq = ++this.#seq;
    list.pairs.set(seq, pair);
    this.#evict(list);
    return seq;
  }

  /** Removes and returns a pair. No later call can return it again (invariants N1 and N2). */
  take(keyEpoch: KeyEpoch, coordinator: PeerId, seq: number): TakenPair | undefined {
    const pairs = this.#lists.get(listKey(keyEpoch, coordinator))?.pairs;
    const pair = pairs?.get(seq);
    pairs?.delete(seq);
    return pair;
  }

  /** Wipes the lists for which `isStale` returns true. */
  prune(isStale: (keyEpoch: KeyEpoch, coordinator: PeerId) => boolean): void {
    for (const [name, list] of this.#lists) {
      if (isStale(list, list.coordinator)) this.#drop(name, list);
    }
  }

  /** Wipes all pairs. */
  clear(): void {
    this.prune(() => true);
  }

  #evict({ pairs }: CoordinatorList): void {
    const { limits, wipe } = this.#deps;
    for (const [seq, pair] of pairs) {
      if (pairs.size <= limits.pairsPerList) break;
      pairs.delete(seq);
      wipe(pair);
    }
    for (const [name, oldest] of this.#lists) {
      if (this.#lists.size <= limits.lists) break;
      this.#drop(name, oldest);
    }
  }

  #drop(name: string, { pairs }: CoordinatorList): void {
    this.#lists.delete(name);
    for (const pair of pairs.values()) this.#deps.wipe(pair);
    pairs.clear();
  }
}
