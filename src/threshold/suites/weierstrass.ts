/**
 * The `secp256k1` and `p256` suites: FROST(secp256k1, SHA-256) and FROST(P-256, SHA-256), RFC 9591
 * §6.5 and §6.4. They produce the RFC's Schnorr signatures. No standard tool verifies those, and
 * OpenSSL supports only ECDSA on these curves.
 * @module
 */
import type { FROST } from '@noble/curves/abstract/frost.js';
import type { WeierstrassPoint, WeierstrassPointCons } from '@noble/curves/abstract/weierstrass.js';
import { p256, p256_FROST } from '@noble/curves/nist.js';
import { secp256k1, secp256k1_FROST } from '@noble/curves/secp256k1.js';
import { sha256 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { computeChallenge } from '../frost/helpers.ts';
import type { EncodedGroup } from '../groups/encoded.ts';
import { encodedSecp256k1 } from '../groups/encoded-secp256k1.ts';
import { decodePoint, expandSha256, type Group } from '../groups/group.ts';
import { limbField } from '../groups/limb-field.ts';
import { memoiseDecoding } from '../groups/memo.ts';
import { multiplyBaseP256 } from '../groups/openssl-p256.ts';
import type { FrostSuiteName } from '../suite-names.ts';
import type { FrostSuite } from '../types.ts';
import { type WeierstrassCurve, weierstrassVerifier } from '../verifiers/weierstrass.ts';
import { createSuite } from './create-suite.ts';

type Point = WeierstrassPoint<bigint>;

interface Parts {
  readonly name: FrostSuiteName;
  readonly context: string;
  readonly Point: WeierstrassPointCons<bigint>;
  readonly frost: FROST;
  readonly multiplyBase: Group<Point>['multiplyBase'];
  readonly curve: WeierstrassCurve;
  readonly encoded?: EncodedGroup;
}

const POINT_BYTES = 33;

/** Subclasses the library's point class with memoized decoding. */
function withMemoisedDecoding(Curve: WeierstrassPointCons<bigint>): WeierstrassPointCons<bigint> {
  const decodeOnce = memoiseDecoding((bytes) => Curve.fromBytes(bytes));
  return class extends Curve {
    static override fromBytes(bytes: Uint8Array): Point {
      return decodeOnce(bytes);
    }
    static override [Symbol.hasInstance](value: unknown): boolean {
      return value instanceof Curve;
    }
  };
}

function groupOf({ context, Point: Curve, multiplyBase, encoded }: Parts): Group<Point> {
  const group: Group<Point> = {
    context,
    Point: withMemoisedDecoding(Curve),
    pointBytes: POINT_BYTES,
    hash: sha256,
    wideHash: expandSha256,
    scalars: limbField(Curve.Fn.ORDER),
    multiplyBase,
    proofPointBytes: POINT_BYTES,
    decodeProofPoint: (bytes) => decodePoint(group, 'proof', bytes),
    ...(encoded && { encoded }),
    normalise: (groupKey) => groupKey,
    isNormal: () => true,
  };
  return group;
}

function weierstrassSuite(parts: Parts): FrostSuite {
  const { name, frost, curve, context } = parts;
  const group = groupOf(parts);
  return createSuite<Point>({
    name,
    group,
    frost,
    computeChallenge: computeChallenge(group),
    adjustOutcome: (commitments) => commitments,
    encodeSignature: (nonce, response) => new Uint8Array(Buffer.concat([nonce, response])),
    verify: weierstrassVerifier(curve, context),
    publicKeyBytes(groupKey) {
      if (groupKey.length === POINT_BYTES) return new Uint8Array(groupKey);
      throw new BzzzError(
        'BAD_MESSAGE',
        `invalid public key length: expected ${POINT_BYTES} bytes, got ${groupKey.length}`,
      );
    },
  });
}

/** Curve parameters from SEC 2 v2 §2.4.1. */
export const secp256k1Suite: FrostSuite = weierstrassSuite({
  name: 'secp256k1',
  context: 'FROST-secp256k1-SHA256-v1',
  Point: secp256k1.Point,
  frost: secp256k1_FROST,
  multiplyBase: encodedSecp256k1.multiplyBase,
  encoded: encodedSecp256k1,
  curve: {
    p: 2n ** 256n - 2n ** 32n - 977n,
    a: 0n,
    b: 7n,
    order: 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n,
    base: [
      0x79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798n,
      0x483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8n,
    ],
  },
});

/** Curve parameters from SP 800-186 §3.2.1.3. */
export const p256Suite: FrostSuite = weierstrassSuite({
  name: 'p256',
  context: 'FROST-P256-SHA256-v1',
  Point: p256.Point,
  frost: p256_FROST,
  multiplyBase: (scalar) => new Uint8Array(multiplyBaseP256(scalar, 'compressed')),
  curve: {
    p: 2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    a: -3n,
    b: 0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
    order: 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n,
    base: [
      0x6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296n,
      0x4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5n,
    ],
  },
});
