/**
 * Selects the shares with which a key signs or decrypts offline.
 * @module
 */
import { reshareUnlinked } from '../../backup/legacy/unlinked-shares.ts';
import type { Random } from '../../base/ports.ts';
import { copyShare } from '../../mpc/keys/sharefile.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import type { KeyShare } from '../../threshold/types.ts';
import {
  distinctShares,
  type FoundShare,
  type KeyShares,
  type ShareSet,
  usableLink,
} from './share-set.ts';
import { tooFewShares } from './shortfall.ts';

/** Exactly a threshold of verified shares of `key`, in index order. Disposing wipes them. */
export interface Quorum extends Disposable {
  readonly key: KeyInfo;
  readonly shares: readonly KeyShare[];
  /** The files that the shares came from. */
  readonly files: readonly string[];
}

const quorumOf = (
  key: KeyInfo,
  shares: readonly KeyShare[],
  origins: readonly FoundShare[],
): Quorum => ({
  key,
  shares,
  files: [...new Set(origins.map(({ source }) => source.file))],
  [Symbol.dispose]() {
    for (const { signingShare } of shares) signingShare.wipe();
  },
});

/**
 * Copies a threshold of shares of the newest link that has enough.
 * @throws INSUFFICIENT_PARTIES.
 */
export function selectQuorum(set: ShareSet, found: KeyShares, random: Random): Quorum {
  const link = usableLink(found);
  if (link !== undefined) {
    const used = link.shares.slice(0, link.key.threshold);
    const copies = used.map(({ share }) => copyShare(share));
    return quorumOf(link.key, copies, used);
  }
  for (const [epoch, shares] of Map.groupBy(found.unmatched, (share) => share.epoch)) {
    const used = distinctShares(shares);
    const unlinked = used.map(({ share }) => share);
    const reshared = reshareUnlinked({ ...found.newest.key, epoch }, unlinked, random);
    if (reshared !== undefined) return quorumOf(reshared.key, reshared.shares, used);
  }
  throw tooFewShares(set, found);
}
