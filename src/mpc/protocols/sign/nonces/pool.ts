/**
 * The coordinator's side of FROST preprocessing: a pool of nonce commitments that the holders of
 * key shares have sent in advance. To build a signing package, the coordinator takes one commitment
 * per signer and item.
 *
 * Taking a commitment removes it, so an honest coordinator never uses a commitment twice. The pool
 * has only public points. The secret nonces stay on each holder.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import {
  type DrawnCommitments,
  excessLists,
  type KeyEpoch,
  type NonceLimits,
  type PooledCommitment,
} from './types.ts';

/** One holder's commitments for one key epoch (generation of shares). */
interface HolderList {
  readonly keyEpoch: KeyEpoch;
  readonly holder: PeerId;
  holderBoot: number;
  /** The highest sequence number received. Used to ignore a replayed batch. */
  highest: number;
  /** Oldest first. */
  readonly pairs: PooledCommitment[];
}

const listKey = ({ keyId, epoch }: KeyEpoch, holder: PeerId): string =>
  `${keyId}/${epoch}/${holder}`;

/** When the pool is full, the least recently used lists are evicted. */
export class CommitmentPool {
  readonly #limits: NonceLimits;
  readonly #lists = new Map<string, HolderList>();

  constructor(limits: NonceLimits) {
    this.#limits = limits;
  }

  /** Returns the number of a holder's unused commitments. */
  left(keyEpoch: KeyEpoch, holder: PeerId): number {
    return this.#lists.get(listKey(keyEpoch, holder))?.pairs.length ?? 0;
  }

  /** Adds a holder's commitments. The caller must have validated their points. */
  add(keyEpoch: KeyEpoch, holder: PeerId, pairs: readonly PooledCommitment[]): void {
    const name = listKey(keyEpoch, holder);
    const list = this.#lists.get(name) ?? {
      keyEpoch,
      holder,
      holderBoot: 0,
      highest: 0,
      pairs: [],
    };
    this.#lists.delete(name);
    this.#lists.set(name, list);
    for (const pair of pairs) put(list, pair);
    list.pairs.splice(0, list.pairs.length - this.#limits.pairsPerList);
    for (const oldest of excessLists(this.#lists, this.#limits)) this.#lists.delete(oldest);
  }

  /**
   * Takes `count` commitments from `self`, and as many from each of the nearest `others`.
   * @param others candidate holders and their distances. Ties go to those listed first.
   * @returns `threshold` lists in index order. If there are too few, takes nothing and returns
   * undefined.
   */
  draw(
    keyEpoch: KeyEpoch,
    self: PeerId,
    others: ReadonlyMap<PeerId, number>,
    threshold: number,
    count: number,
  ): readonly DrawnCommitments[] | undefined {
    const own = this.#lists.get(listKey(keyEpoch, self));
    const distance = ({ holder }: HolderList): number => others.get(holder) ?? 0;
    const nearest = [...others.keys()]
      .filter((peer) => peer !== self)
      .flatMap((peer) => this.#lists.get(listKey(keyEpoch, peer)) ?? [])
      .filter(({ pairs }) => pairs.length >= count)
      .sort((a, b) => distance(a) - distance(b))
      .slice(0, threshold - 1);
    if (own === undefined || own.pairs.length < count || nearest.length < threshold - 1)
      return undefined;
    return [own, ...nearest]
      .map(({ pairs }) => pairs.splice(0, count))
      .flatMap(([first, ...rest]): DrawnCommitments[] => (first ? [[first, ...rest]] : []))
      .sort(([a], [b]) => a.index - b.index);
  }

  /** Discards a holder's commitments after it has lost the matching nonces. */
  drop(keyEpoch: KeyEpoch, holder: PeerId): void {
    this.#lists.get(listKey(keyEpoch, holder))?.pairs.splice(0);
  }

  /** Discards the lists for which `isStale` returns true. */
  prune(isStale: (keyEpoch: KeyEpoch, holder: PeerId) => boolean): void {
    for (const [name, { keyEpoch, holder }] of this.#lists) {
      if (isStale(keyEpoch, holder)) this.#lists.delete(name);
    }
  }
}

function put(list: HolderList, pair: PooledCommitment): void {
  if (pair.holderBoot < list.holderBoot) return;
  if (pair.holderBoot > list.holderBoot) {
    // The holder has restarted and lost the nonces of its previous run.
    list.holderBoot = pair.holderBoot;
    list.highest = 0;
    list.pairs.splice(0);
  }
  if (pair.seq <= list.highest) return;
  list.highest = pair.seq;
  list.pairs.push(pair);
}
