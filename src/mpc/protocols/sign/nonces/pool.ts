/**
 * The nonce commitments that other holders have sent to this node in advance. As the driver of a
 * signature, it takes one commitment of each signer from here.
 *
 * A commitment leaves the pool when it is put into a package, so an honest driver never uses one
 * twice. The pool holds public points only; the secret nonces are in their holder's {@link
 * NonceStock}.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import type { KeyEpoch, NonceLimits, PooledCommitment } from './types.ts';

/** The commitments of one holder for one key epoch. */
interface HolderList {
  readonly keyEpoch: KeyEpoch;
  readonly holder: PeerId;
  holderBoot: number;
  /** The highest pair number received, so that a repeated batch adds nothing. */
  highest: number;
  /** Oldest first. */
  readonly pairs: PooledCommitment[];
}

const nameOf = ({ keyId, epoch }: KeyEpoch, holder: PeerId): string =>
  `${keyId}/${epoch}/${holder}`;

/** All pooled commitments. When it is full, the least recently used lists are evicted. */
export class CommitmentPool {
  readonly #limits: NonceLimits;
  readonly #lists = new Map<string, HolderList>();

  constructor(limits: NonceLimits) {
    this.#limits = limits;
  }

  /** Number of commitments that are left of one holder. */
  left(keyEpoch: KeyEpoch, holder: PeerId): number {
    return this.#lists.get(nameOf(keyEpoch, holder))?.pairs.length ?? 0;
  }

  /** Adds commitments of one holder. The caller has checked their points. */
  add(keyEpoch: KeyEpoch, holder: PeerId, pairs: readonly PooledCommitment[]): void {
    const name = nameOf(keyEpoch, holder);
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
    list.pairs.splice(0, list.pairs.length - this.#limits.stockPairs);
    for (const oldest of this.#lists.keys()) {
      if (this.#lists.size <= this.#limits.lists) break;
      this.#lists.delete(oldest);
    }
  }

  /**
   * Takes one commitment each of `self` and of the nearest `others`. Among equally near ones, those
   * with the most commitments left are chosen.
   * @param others holders and their distances.
   * @returns `count` commitments in index order; undefined, with nothing taken, if there are fewer.
   */
  draw(
    keyEpoch: KeyEpoch,
    self: PeerId,
    others: ReadonlyMap<PeerId, number>,
    count: number,
  ): readonly PooledCommitment[] | undefined {
    const own = this.#lists.get(nameOf(keyEpoch, self));
    const distance = ({ holder }: HolderList): number => others.get(holder) ?? 0;
    const nearest = [...others.keys()]
      .filter((peer) => peer !== self)
      .flatMap((peer) => this.#lists.get(nameOf(keyEpoch, peer)) ?? [])
      .filter(({ pairs }) => pairs.length > 0)
      .sort((a, b) => distance(a) - distance(b) || b.pairs.length - a.pairs.length)
      .slice(0, count - 1);
    if (own === undefined || own.pairs.length === 0 || nearest.length < count - 1) return undefined;
    return [own, ...nearest]
      .flatMap(({ pairs }) => pairs.shift() ?? [])
      .sort((a, b) => a.index - b.index);
  }

  /** Drops all commitments of a holder, because it no longer has the nonces for them. */
  drop(keyEpoch: KeyEpoch, holder: PeerId): void {
    this.#lists.get(nameOf(keyEpoch, holder))?.pairs.splice(0);
  }

  /** Drops the lists that `useless` selects. */
  prune(useless: (keyEpoch: KeyEpoch, holder: PeerId) => boolean): void {
    for (const [name, { keyEpoch, holder }] of this.#lists) {
      if (useless(keyEpoch, holder)) this.#lists.delete(name);
    }
  }
}

function put(list: HolderList, pair: PooledCommitment): void {
  if (pair.holderBoot < list.holderBoot) return;
  if (pair.holderBoot > list.holderBoot) {
    // The holder was restarted, and has lost the nonces of its earlier run.
    list.holderBoot = pair.holderBoot;
    list.highest = 0;
    list.pairs.splice(0);
  }
  if (pair.seq <= list.highest) return;
  list.highest = pair.seq;
  list.pairs.push(pair);
}
