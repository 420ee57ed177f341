/**
 * The `secp256k1-tr` suite: FROST(secp256k1, SHA-256) for Taproot. It produces BIP 340 signatures
 * under the x-only key.
 *
 * Key generation tweaks the key with an empty Merkle root (BIP 341), like the Zcash Foundation's
 * `frost-secp256k1-tr`, so that no participant can hide a script path in the key. A derived key
 * gets its own tweak (derivation/schemes.ts).
 * @module
 */
import type { WeierstrassPoint } from '@noble/curves/abstract/weierstrass.js';
import { schnorr, schnorr_FROST, secp256k1 } from '@noble/curves/secp256k1.js';
import { sha256 } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { encodedSecp256k1, verifyBip340 } from '../groups/encoded-secp256k1.ts';
import { decodePoint, expandSha256, type Group } from '../groups/group.ts';
import { limbField } from '../groups/limb-field.ts';
import { memoiseDecoding } from '../groups/memo.ts';
import type { FrostSuite } from '../types.ts';
import { createSuite } from './create-suite.ts';

type KoblitzPoint = WeierstrassPoint<bigint>;

const decodeOnce = memoiseDecoding((bytes) => secp256k1.Point.fromBytes(bytes));

/** The library's point class with memoized decoding. */
class Point extends secp256k1.Point {
  static override fromBytes(bytes: Uint8Array): KoblitzPoint {
    return decodeOnce(bytes);
  }
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof secp256k1.Point;
  }
}

const evenY = (point: KoblitzPoint): KoblitzPoint =>
  (point.toAffine().y & 1n) === 0n ? point : point.negate();

const xOnly = (point: KoblitzPoint): Uint8Array => new Uint8Array(point.toBytes().subarray(1));

const group: Group<KoblitzPoint> = {
  context: 'FROST-secp256k1-SHA256-TR-v1',
  Point,
  pointBytes: 33,
  hash: sha256,
  wideHash: expandSha256,
  scalars: limbField(Point.Fn.ORDER),
  multiplyBase: encodedSecp256k1.multiplyBase,
  // A proof's nonce point is x-only and denotes the point with even y.
  proofPointBytes: 32,
  decodeProofPoint: (bytes) =>
    decodePoint(group, 'DKG proof', new Uint8Array(Buffer.concat([Uint8Array.of(2), bytes]))),
  encoded: encodedSecp256k1,
  normalise: (groupKey) => groupKey.with(0, 2),
  // Prefix 2 means even y (SEC 1 v2 §2.3.3).
  isNormal: (element) => element[0] === 2,
};

/**
 * Applies the BIP 341 tweak with an empty Merkle root: Q = P + H_TapTweak(x(P)) G, where P has even
 * y.
 */
function tapTweak(commitments: readonly KoblitzPoint[]): readonly KoblitzPoint[] {
  const [key] = commitments;
  assert(key !== undefined, 'group key must be present');
  const even = evenY(key);
  const side = even === key ? commitments : commitments.map((point) => point.negate());
  const digest = schnorr.utils.taggedHash('TapTweak', xOnly(even));
  const tweak = BigInt(`0x${Buffer.from(digest).toString('hex')}`);
  assert(tweak > 0n && tweak < Point.Fn.ORDER, 'tweak must be in range');
  const shift = Point.BASE.multiply(tweak);
  return side.map((point, k) => (k === 0 ? point.add(shift) : point));
}

function publicKeyBytes(groupKey: Uint8Array): Uint8Array {
  if (groupKey.length !== 33)
    throw new BzzzError(
      'BAD_MESSAGE',
      `invalid public key length: expected 33 bytes, got ${groupKey.length}`,
    );
  return new Uint8Array(groupKey.subarray(1));
}

export const secp256k1TrSuite: FrostSuite = createSuite<KoblitzPoint>({
  name: 'secp256k1-tr',
  group,
  frost: schnorr_FROST,
  // The BIP 340 challenge is the tagged hash of x(R), x(P) and the message.
  computeChallenge(nonce, groupKey, message) {
    const parts = [nonce.subarray(1), groupKey.subarray(1), message];
    return group.scalars.reduce(schnorr.utils.taggedHash('BIP0340/challenge', ...parts));
  },
  adjustOutcome: tapTweak,
  encodeSignature: (nonce, response) =>
    new Uint8Array(Buffer.concat([nonce.subarray(1), response])),
  verify: (groupKey, message, signature) =>
    groupKey.length === 33 && verifyBip340(groupKey.subarray(1), message, signature),
  publicKeyBytes,
});
