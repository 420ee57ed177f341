/**
 * Explains why a set of files has too few shares of a key, and whose backup would complete it.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { counted, joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import type { FoundShare, KeyShares, LinkShares, ShareSet, ShareSource } from './share-set.ts';

const deficit = ({ key, shares }: LinkShares): number => key.threshold - shares.length;

const hasSeals = ({ sources }: ShareSet): boolean => sources.some(({ isSealed }) => isSealed);

/** Returns the link that needs the fewest additional shares, and the newest of those. */
export const closestLink = ({ links }: KeyShares): LinkShares =>
  links.reduce((best, link) =>
    link.shares.length > 0 && deficit(link) < deficit(best) ? link : best,
  );

/** Returns the holders of a link that store their share on disk, and whose share was not found. */
export const missingHolders = ({ key, shares }: LinkShares): readonly PeerId[] =>
  key.parties
    .filter(({ role }) => role === 'persistent')
    .filter(({ index }) => !shares.some(({ share }) => share.index === index))
    .map(({ peerId }) => peerId);

/** Describes what one file contributes to a key. */
function contribution(set: ShareSet, found: KeyShares, source: ShareSource): string {
  const describe = (share: FoundShare): string => {
    const text = `share of epoch ${share.epoch}`;
    if (found.unmatched.includes(share)) return `a ${text} that matches no certificate`;
    const link = found.links.find(({ shares }) => shares.includes(share));
    if (link === undefined) return `a duplicate ${text}`;
    const hasRival = found.links.some((other) => other !== link && other.key.epoch === share.epoch);
    return hasRival ? `a ${text} from session ${link.key.sid.slice(0, 8)}` : `a ${text}`;
  };
  const shares = found.shares.filter((share) => share.source === source).map(describe);
  return `${source.file} (${set.nameOf(source.host)}) has ${joinNames(shares) || 'no share'}`;
}

function remedy(set: ShareSet, link: LinkShares, { isRetired, links }: KeyShares): string {
  const names = missingHolders(link)
    .map((host) => set.nameOf(host))
    .sort();
  const count = deficit(link);
  if (names.length < count) {
    return 'backups cannot restore this key, because too few of its holders are persistent';
  }
  const some = count === 1 ? names.join(' or ') : `${count} of ${joinNames(names)}`;
  const hosts = names.length === count ? joinNames(names) : some;
  const before = isRetired ? ', made before the key was retired and wiped' : '';
  const hasOthers = links.some(
    ({ key, shares }) => key.epoch !== link.key.epoch && shares.length > 0,
  );
  const otherwise = hasOthers ? ', or complete the set of another epoch' : '';
  const keys = hasSeals(set) ? `the recovery ${count === 1 ? 'key' : 'keys'} (-i) or ` : '';
  return `add ${keys}${count === 1 ? 'a backup' : 'backups'} of ${hosts} from epoch ${link.key.epoch}${before}${otherwise}; combine them only ${OFF_CLUSTER}`;
}

/** The error for a key that has no link with a threshold of shares. */
export function tooFewShares(set: ShareSet, found: KeyShares): BzzzError {
  const link = closestLink(found);
  const { name, keyId, epoch, threshold } = link.key;
  const isMixed = new Set(found.shares.map((share) => share.epoch)).size > 1;
  const facts = set.sources.map((source) => contribution(set, found, source));
  if (isMixed) facts.unshift('shares of different epochs cannot be combined');
  const needed = `${counted(threshold, 'share')} of one epoch`;
  return new BzzzError(
    'INSUFFICIENT_PARTIES',
    `key ${name} needs ${needed}, but ${hasSeals(set) ? 'the recovery keys and files yield' : 'the backups have'} ${link.shares.length}`,
    {
      why: facts.join('; '),
      hint: remedy(set, link, found),
      details: { keyId, epoch, missing: missingHolders(link) },
    },
  );
}
