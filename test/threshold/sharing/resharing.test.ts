/** Tests the arithmetic of refresh and resharing for all suites. */
import { describe, expect, it } from 'vitest';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { reveal, type Secret } from '../../../src/threshold/secret.ts';
import { FROST_SUITES } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import type { Deal, FrostSuite } from '../../../src/threshold/types.ts';
import { keyOf, type MadeKey, makeKey, range, sign, systemRandom } from '../keys.ts';

const message = utf8Bytes('a message');

function deals(
  suite: FrostSuite,
  { key, shares }: MadeKey,
  dealers: readonly number[],
  threshold: number,
  parties: number,
): ReadonlyMap<number, Deal> {
  const made = dealers.map((dealer) => {
    const share = shares[dealer - 1]!;
    const deal = suite.deal(share, dealers, threshold, parties, systemRandom);
    suite.checkDeal(key, dealers, dealer, threshold, deal.commitments);
    return [dealer, deal] as const;
  });
  return new Map(made);
}

/** Reshares a key, running every check that its holders would. */
function reshare(
  suite: FrostSuite,
  made: MadeKey,
  dealers: readonly number[],
  threshold: number,
  parties: number,
): MadeKey {
  const dealt = deals(suite, made, dealers, threshold, parties);
  const commitments = [...dealt.values()].map((deal) => deal.commitments);
  const outcome = suite.resharePublic(made.key, threshold, parties, commitments);
  const shares = range(parties).map((index) => {
    const mine = [...dealt].map(([dealer, deal]): [number, Secret] => {
      const subshare = deal.subshares.get(index)!;
      expect(suite.verifySubshare(deal.commitments, index, subshare)).toBe(true);
      return [dealer, subshare];
    });
    return suite.reshareFinish(index, new Map(mine));
  });
  return { key: keyOf(threshold, parties, outcome), shares };
}

function signs(suite: FrostSuite, made: MadeKey, signers: readonly number[]): boolean {
  const { list, parts } = sign(suite, made, signers, message);
  const result = suite.aggregate(made.key, list, message, parts);
  return result.ok && suite.verify(made.key.groupKey, message, result.signature);
}

describe.each(FROST_SUITES.map((name) => [name, frostSuiteOf(name)] as const))(
  '%s',
  (_name, suite) => {
    const old = makeKey(suite, 2, 3);

    it('gives the same parties new shares of the same key', () => {
      const fresh = reshare(suite, old, [1, 3], 2, 3);
      expect(fresh.key.groupKey).toEqual(old.key.groupKey);
      expect(() => suite.checkPublic(2, 3, fresh.key)).not.toThrow();
      for (const [i, share] of fresh.shares.entries()) {
        expect(suite.verifyingShareOf(share)).toEqual(fresh.key.verifyingShares[i]);
        expect(toHex(reveal(share.signingShare))).not.toBe(
          toHex(reveal(old.shares[i]!.signingShare)),
        );
      }
      expect(signs(suite, fresh, [1, 2])).toBe(true);
      expect(signs(suite, fresh, [2, 3])).toBe(true);
    });

    it('moves a key to other parties with a higher threshold, and back', () => {
      const wider = reshare(suite, old, [2, 3], 3, 5);
      expect(wider.key.groupKey).toEqual(old.key.groupKey);
      expect(signs(suite, wider, [1, 4, 5])).toBe(true);
      const back = reshare(suite, wider, [5, 2, 4], 2, 2);
      expect(back.key.groupKey).toEqual(old.key.groupKey);
      expect(signs(suite, back, [1, 2])).toBe(true);
    });

    it('cannot sign with a mix of old and new shares', () => {
      const fresh = reshare(suite, old, [1, 2], 2, 3);
      const mixed = { key: fresh.key, shares: fresh.shares.with(0, old.shares[0]!) };
      const { list, parts } = sign(suite, mixed, [1, 2], message);
      expect(suite.aggregate(fresh.key, list, message, parts)).toEqual({
        ok: false,
        culprits: [1],
      });
    });

    it('detects a dealer that deals something other than its own share', () => {
      const dealers = [1, 3];
      const right = deals(suite, old, dealers, 2, 3).get(1)!;
      const check = (c: readonly Uint8Array[], d = dealers, dealer = 1, t = 2) =>
        suite.checkDeal(old.key, d, dealer, t, c);
      expect(() => check(right.commitments)).not.toThrow();
      const foreign = suite.deal(old.shares[1]!, [1, 2], 2, 3, systemRandom);
      const otherKey = makeKey(suite, 2, 3);
      const other = suite.deal(otherKey.shares[0]!, dealers, 2, 3, systemRandom);
      for (const [what, run] of [
        ['another holder’s share', () => check(foreign.commitments)],
        ['a share of another key', () => check(other.commitments)],
        ['with another set of dealers', () => check(right.commitments, [1, 2])],
        ['as another dealer', () => check(right.commitments, dealers, 3)],
        ['a higher threshold', () => check(right.commitments, dealers, 1, 3)],
        ['a malformed point', () => check(right.commitments.with(1, new Uint8Array(4)))],
      ] as const) {
        expect(run, what).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
      }
    });

    it('rejects deals that do not add up to the group key', () => {
      const dealt = deals(suite, old, [1, 3], 2, 3);
      const one = [dealt.get(1)!.commitments];
      expect(() => suite.resharePublic(old.key, 2, 3, one)).toThrow(/do not match the public key/);
    });
  },
);
