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
import { excessLists, type KeyEpoch, type NonceLimits, type TakenPair } from './types.ts';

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
   * Stores pairs under consecutive sequence numbers, and returns the first. If the coordinator has restarted, it has lost
   * its old commitments, so the matching pairs are wiped.
   */
  add(
    keyEpoch: KeyEpoch,
    coordinator: PeerId,
    coordinatorBoot: number,
    pairs: readonly TakenPair[],
  ): number {
    const name = listKey(keyEpoch, coordinator);
    const known = this.#lists.get(name);
    if (known !== undefined && known.coordinatorBoot !== coordinatorBoot) this.#drop(name);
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
    const first = this.#seq + 1;
    for (const pair of pairs) list.pairs.set(++this.#seq, pair);
    this.#evict(list);
    return first;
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
      if (isStale(list, list.coordinator)) this.#drop(name);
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
    for (const name of excessLists(this.#lists, limits)) this.#drop(name);
  }

  #drop(name: string): void {
    for (const pair of this.#lists.get(name)?.pairs.values() ?? []) this.#deps.wipe(pair);
    this.#lists.delete(name);
  }
}
