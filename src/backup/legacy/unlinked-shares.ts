/**
 * Uses shares whose link is in no file. Certificates omit intermediate links, and releases up to 0.3
 * did not keep them for stale shares.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import type { Secret } from '../../threshold/secret.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { Deal, KeyShare } from '../../threshold/types.ts';

/**
 * A reshare in memory, to two parties, needs no link, and yields the key's public key only if the
 * shares are right. The caller wipes the new shares.
 * @returns undefined if the shares are too few or do not belong together.
 */
export function reshareUnlinked(
  key: KeyInfo,
  found: readonly KeyShare[],
  random: Random,
): { key: KeyInfo; shares: readonly KeyShare[] } | undefined {
  if (found.length < 2) return undefined;
  const suite = suiteOf(key.suite);
  const dealers = found.map(({ index }) => index);
  const parties = key.parties.slice(0, 2);
  const deals = new Map<number, Deal>();
  try {
    for (const share of found) deals.set(share.index, suite.deal(share, dealers, 2, 2, random));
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
    return { key: { ...key, ...outcome, threshold: 2, parties }, shares };
  } catch (error) {
    const isMismatch =
      error instanceof BzzzError && ['BAD_MESSAGE', 'SHARE_CORRUPT'].includes(error.code);
    if (isMismatch) return undefined;
    throw error;
  } finally {
    for (const { subshares } of deals.values()) for (const one of subshares.values()) one.wipe();
  }
}
