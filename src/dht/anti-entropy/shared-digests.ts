/**
 * Range digests of the records that this node *shares* with a peer: those whose replica set
 * contains both. They are cached, and only ranges that have changed are hashed again. A request
 * cannot choose the set, so repeating it costs this node no scan of the index.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import {
  hashedDigest,
  RANGES,
  type RangeDigest,
  type RangeDigests,
  rangeName,
  rootHash,
} from '../../base/reconciliation.ts';
import { holderTest } from '../replica-set.ts';
import {
  type IndexEntry,
  idOf,
  isPack,
  positionOf,
  type RecordIndex,
} from '../storage/record-index.ts';

export interface SharedDigestsDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** The target number of replicas per record. */
  readonly replicas: () => number;
  readonly storesPacks: (peer: PeerId) => boolean;
  readonly index: () => Promise<RecordIndex>;
}

export interface SharedRecords {
  readonly root: Uint8Array;
  readonly digests: RangeDigests;
  includes(entry: IndexEntry): boolean;
}

/** @param entries in ascending order. */
export const digestOf = (entries: readonly IndexEntry[]): RangeDigest =>
  hashedDigest('bzzz/record/range/1', entries.map(idOf));

/** Returns a test for the records that `host` holds, if each has `count` replicas among `peers`. */
export function placementTest(
  host: PeerId,
  peers: readonly PeerId[],
  count: number,
  storesPacks: boolean,
): (entry: IndexEntry) => boolean {
  const isNear = holderTest(host, peers, count);
  const holdsPacks = storesPacks && peers.includes(host);
  return (entry) => (isPack(entry) ? holdsPacks : isNear(positionOf(entry)));
}

export class SharedDigests {
  readonly #deps: SharedDigestsDeps;
  /** `version` is that of the index. */
  readonly #cache = new Map<PeerId, SharedRecords & { readonly version: number }>();
  /** The members for which the cache is valid, and those of them that store packs. */
  #members = '';

  constructor(deps: SharedDigestsDeps) {
    this.#deps = deps;
  }

  async with(peer: PeerId): Promise<SharedRecords> {
    const index = await this.#deps.index();
    const members = this.#deps.members();
    const current = `${members} ${members.filter(this.#deps.storesPacks)}`;
    if (current !== this.#members) this.#cache.clear();
    this.#members = current;

    const cached = this.#cache.get(peer);
    if (cached?.version === index.version) return cached;
    const includes = cached?.includes ?? this.#sharedTest(peer, members);
    const digests = new Map(cached?.digests);
    for (let range = 0; range < RANGES; range++) {
      if (!index.hasChanged(range, cached?.version ?? 0)) continue;
      const entries = index.range(range).filter(includes);
      if (entries.length > 0) digests.set(rangeName(range), digestOf(entries));
      else digests.delete(rangeName(range));
    }
    const root = rootHash('bzzz/record/root/1', digests);
    const shared = { root, digests, includes, version: index.version };
    this.#cache.set(peer, shared);
    return shared;
  }

  #sharedTest(peer: PeerId, members: readonly PeerId[]): SharedRecords['includes'] {
    const { self, replicas, storesPacks } = this.#deps;
    const isHere = placementTest(self, members, replicas(), storesPacks(self));
    const isThere = placementTest(peer, members, replicas(), storesPacks(peer));
    return (entry) => isHere(entry) && isThere(entry);
  }
}
