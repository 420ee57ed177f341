/**
 * Maps a key to one of its derived keys. If the shares lie on the polynomial f, then
 * `±share + tweak` lies on `±f + tweak`, so the signers run unmodified FROST with the mapped values.
 * The binding factors and the challenge then hash the derived key (RFC 9591 §4.4 and §4.6), which
 * binds each signature share to its path.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { decodePoint, type Group } from '../groups/group.ts';
import { reveal, Secret } from '../secret.ts';
import type { FrostSuite } from '../types.ts';

export function deriving<P extends FROSTPoint<P>>(
  group: Group<P>,
): Pick<FrostSuite, 'deriveShare' | 'derivePublic'> {
  const { Point, scalars } = group;
  return {
    deriveShare({ index, signingShare }, { negate, tweak }) {
      if (!negate && tweak === 0n) return { index, signingShare: signingShare.copy() };
      const [offset, share] = [Point.Fn.toBytes(tweak), reveal(signingShare)];
      const derived = negate ? scalars.sub(offset, share) : scalars.add(offset, share);
      return { index, signingShare: new Secret(derived) };
    },
    derivePublic(key, { publicKey, negate, tweak }) {
      if (!negate && tweak === 0n) return key;
      const signed = (bytes: Uint8Array): P => {
        const point = decodePoint(group, 'public key', bytes);
        return negate ? point.negate() : point;
      };
      // Only blame reads the getters, and they take longer than a signature share.
      return {
        threshold: key.threshold,
        parties: key.parties,
        groupKey: publicKey,
        get commitments() {
          return [publicKey, ...key.commitments.slice(1).map((one) => signed(one).toBytes())];
        },
        get verifyingShares() {
          const offset = Point.BASE.multiplyUnsafe(tweak);
          return key.verifyingShares.map((one) => signed(one).add(offset).toBytes());
        },
      };
    },
  };
}
