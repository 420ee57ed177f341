/**
 * Selects the shares with which a key signs or decrypts offline.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import { copyShare } from '../../mpc/keys/sharefile.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import type { Secret } from '../../threshold/secret.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { Deal, KeyShare } from '../../threshold/types.ts';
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
    const quorum = reshareUnlinked({ ...found.newest.key, epoch }, distinctShares(shares), random);
    if (quorum !== undefined) return quorum;
  }
  throw tooFewShares(set, found);
}

/**
 * Uses shares whose link is in no file. Certificates omit intermediate links, and releases up to 0.3
 * did not keep them for stale shares. A reshare in memory, to two parties, needs no link, and yields
 * the key's public key only if the shares are right.
 * @returns undefined if the shares are too few or do not belong together.
 */
function reshareUnlinked(
  key: KeyInfo,
  found: readonly FoundShare[],
  random: Random,
): Quorum | undefined {
  if (found.length < 2) return undefined;
  const suite = suiteOf(key.suite);
  const dealers = found.map(({ share }) => share.index);
  const parties = key.parties.slice(0, 2);
  const deals = new Map<number, Deal>();
  try {
    for (const { share } of found) deals.set(share.index, suite.deal(share, dealers, 2, 2, random));
    const commitments = [...deals.values()].map((deal) => deal.commitments);
    const outcome = suite.resharePublic(key, 2, 2, commitments);
    const shares = parties.map(({ index }) => {
      const received = new Map<number, Secret>();
      for (const [dealer, { subshares }] of deals) {
        const subshare = subshares.get(index);
        if (subshare !== undefined) received.set(dealer, subshare);
      }
      return suite.reshareFinish(index, received);
    });
    return quorumOf({ ...key, ...outcome, threshold: 2, parties }, shares, found);
  } catch (error) {
    const isMismatch =
      error instanceof BzzzError && ['BAD_MESSAGE', 'SHARE_CORRUPT'].includes(error.code);
    if (isMismatch) return undefined;
    throw error;
  } finally {
    for (const { subshares } of deals.values()) for (const one of subshares.values()) one.wipe();
  }
}
