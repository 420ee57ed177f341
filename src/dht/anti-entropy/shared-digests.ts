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
import { type IndexEntry, idOf, positionOf, type RecordIndex } from '../storage/record-index.ts';

export interface SharedDigestsDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** The target number of replicas per record. */
  readonly replicas: () => number;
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

export class SharedDigests {
  readonly #deps: SharedDigestsDeps;
  /** `version` is that of the index. */
  readonly #cache = new Map<PeerId, SharedRecords & { readonly version: number }>();
  /** The members for which the cache is valid. */
  #members = '';

  constructor(deps: SharedDigestsDeps) {
    this.#deps = deps;
  }

  async with(peer: PeerId): Promise<SharedRecords> {
    const index = await this.#deps.index();
    const members = this.#deps.members();
    if (members.join() !== this.#members) this.#cache.clear();
    this.#members = members.join();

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
    const { self, replicas } = this.#deps;
    const isHere = holderTest(self, members, replicas());
    const isThere = holderTest(peer, members, replicas());
    return (entry) => isHere(positionOf(entry)) && isThere(positionOf(entry));
  }
}
