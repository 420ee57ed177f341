/**
 * Pools the saved shares of several hosts, and groups them by key and link. A link is the signed
 * record of one key generation, refresh or reshare, and only shares of one link can be combined.
 * Each share is checked against the links of all files, because a host may have saved a new share
 * before it received that share's link.
 * @module
 */

import { isShareOf, type SavedKeys, type SavedShare } from '../../backup/read-keys.ts';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { advance } from '../../mpc/certificate/history.ts';
import type { KeyEntry } from '../../mpc/keys/key-entry.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import { cutMiddle } from '../terminal/text.ts';

/** The saved keys and shares of one host. */
export interface ShareSource {
  readonly file: string;
  readonly host: PeerId;
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly createdAtMs: number;
  readonly names: ReadonlyMap<PeerId, string>;
  readonly saved: SavedKeys;
  /** Whether the shares came from seals, so that another recovery key may yield more. */
  readonly isSealed?: true;
  /** Damage that would prevent a restore, but does not affect the shares. */
  readonly fault?: string;
}

export interface FoundShare extends SavedShare {
  readonly source: ShareSource;
}

export interface LinkShares {
  /** The key with this link's holders, threshold and verifying shares. */
  readonly key: KeyInfo;
  /** At most one verified share for each holder, in index order. */
  readonly shares: readonly FoundShare[];
}

export interface KeyShares {
  /** The newest state in any file. */
  readonly newest: KeyEntry;
  /** Whether the key is retired in every file that knows it, or one file proves that to the others. */
  readonly isRetired: boolean;
  /** Newest first, starting with the link of `newest`. */
  readonly links: readonly [LinkShares, ...LinkShares[]];
  /** All shares of the key, including duplicates and `unmatched`. */
  readonly shares: readonly FoundShare[];
  /** The shares that match no link in any file. */
  readonly unmatched: readonly FoundShare[];
}

/** Returns the newest link that has a threshold of shares. */
export const usableLink = ({ links }: KeyShares): LinkShares | undefined =>
  links.find(({ key, shares }) => shares.length >= key.threshold);

/** Keeps one share for each index, in index order. */
export const distinctShares = (shares: readonly FoundShare[]): readonly FoundShare[] =>
  [...new Map(shares.toReversed().map((found) => [found.share.index, found])).values()].sort(
    (a, b) => a.share.index - b.share.index,
  );

type Origin = Pick<ShareSource, 'file' | 'clusterId' | 'clusterName'>;

/** @throws CONFLICT. */
export function checkSameCluster([first, ...others]: readonly Origin[]): void {
  const source = others.find(({ clusterId }) => clusterId !== first?.clusterId);
  if (first === undefined || source === undefined) return;
  const describe = ({ file, clusterName, clusterId }: Origin): string =>
    `${file} is from cluster ${clusterName} (${cutMiddle(clusterId)})`;
  throw new BzzzError('CONFLICT', `${first.file} and ${source.file} are from different clusters`, {
    why: `${describe(first)}, and ${describe(source)}`,
    hint: 'specify the files of one cluster at a time',
  });
}

/** The sources of one cluster. Disposing of the set wipes all their shares. */
export class ShareSet implements Disposable {
  readonly #sources: ShareSource[] = [];

  get sources(): readonly ShareSource[] {
    return this.#sources;
  }

  /**
   * Takes ownership of a source, even if it throws.
   * @throws CONFLICT if the source belongs to another cluster.
   */
  add(source: ShareSource): void {
    this.#sources.push(source);
    checkSameCluster(this.#sources);
  }

  /**
   * Returns a host's name, with its id if the name is ambiguous. The id is abbreviated, because a
   * full one in an error would make the command line ask the daemon for the name.
   */
  nameOf(host: PeerId): string {
    const names = new Map(this.#sources.flatMap((source) => [...source.names]));
    const name = names.get(host);
    if (name === undefined) return cutMiddle(host);
    const isShared = [...names].some(([peer, other]) => other === name && peer !== host);
    return isShared ? `${name} (${cutMiddle(host)})` : name;
  }

  /** Verifies all shares, and returns every key that any source knows, sorted by name. */
  keys(): readonly KeyShares[] {
    const sources = this.#sources;
    const shares = Map.groupBy(
      sources.flatMap((source) => source.saved.shares.map((share) => ({ ...share, source }))),
      ({ keyId }) => keyId,
    );
    return [...new Set(sources.flatMap(({ saved }) => [...saved.keys.keys()]))]
      .map((keyId) => this.#sharesOf(keyId, shares.get(keyId) ?? []))
      .sort((a, b) => compareText(a.newest.key.name, b.newest.key.name));
  }

  #sharesOf(keyId: KeyId, shares: readonly FoundShare[]): KeyShares {
    const saved = this.#sources.flatMap((source) => source.saved.keys.get(keyId) ?? []);
    const [newest] = saved.map(({ current }) => current).sort(newestFirst);
    assert(newest !== undefined, 'a listed key must have a state');
    const suite = suiteOf(newest.key.suite);
    const unmatched = new Set(shares);
    const match = (key: KeyInfo): LinkShares => {
      const matching = shares.filter((share) => isShareOf(share, key, suite));
      for (const share of matching) unmatched.delete(share);
      return { key, shares: distinctShares(matching) };
    };
    const others = new Map(
      saved
        .flatMap(({ states }) => states.flatMap(({ entry }) => [...entry.earlierEpochs, entry.key]))
        .map((key) => [key.sid, key]),
    );
    others.delete(newest.key.sid);
    const earlier = [...others.values()].sort((a, b) => b.epoch - a.epoch);
    const links = [match(newest.key), ...earlier.map(match)] as const;
    const isRetired = this.#sources.every((source) => {
      const own = source.saved.keys.get(keyId)?.current;
      if (own === undefined || own.retirement !== undefined) return true;
      return saved.some(({ current }) => provesRetirement(current, own, source.clusterId));
    });
    return { newest, isRetired, links, shares, unmatched: [...unmatched] };
  }

  [Symbol.dispose](): void {
    for (const { saved } of this.#sources) saved[Symbol.dispose]();
  }
}

/** Whether a host in the state `known` would accept the retirement. One holder can forge a claim. */
function provesRetirement(claim: KeyEntry, known: KeyEntry, clusterId: ClusterId): boolean {
  if (claim.state.retired === undefined) return false;
  try {
    return advance(known.state, claim.state, { clusterId }).retired !== undefined;
  } catch (error) {
    if (error instanceof BzzzError && ['BAD_MESSAGE', 'TOO_LARGE'].includes(error.code))
      return false;
    throw error;
  }
}

const newestFirst = (a: KeyEntry, b: KeyEntry): number =>
  b.key.epoch - a.key.epoch || b.changeCount - a.changeCount || compareText(b.key.sid, a.key.sid);

/**
 * Finds a key by name or id. A name prefers keys that are not retired. The daemon lets the access list
 * choose among several of those, and without the cluster only the user can.
 * @throws NOT_FOUND; CONFLICT if the name is ambiguous.
 */
export function findKey(set: ShareSet, keys: readonly KeyShares[], nameOrId: string): KeyShares {
  const byId = keys.filter(({ newest }) => newest.key.keyId === nameOrId);
  const named = keys.filter(({ newest }) => newest.key.name === nameOrId);
  const live = named.filter(({ isRetired }) => !isRetired);
  const found = [byId, live].find(({ length }) => length > 0) ?? named;
  const [first] = found;
  if (first === undefined) {
    const files = [...new Set(set.sources.map(({ file }) => file))].join(', ');
    throw new BzzzError('NOT_FOUND', `key "${nameOrId}" not found in ${files}`, {
      why: 'no valid key certificate in the files has that name or ID',
      hint: 'run `bzzz backup verify FILE` or `bzzz snapshot verify FILE` to list the keys',
    });
  }
  if (found.length === 1) return first;
  const keyIds = found.map(({ newest }) => newest.key.keyId);
  throw new BzzzError('CONFLICT', `${keyIds.length} keys are named ${nameOrId}`, {
    why: keyIds.join(', '),
    hint: 'specify the key ID instead of the name',
    details: { keyIds },
  });
}
