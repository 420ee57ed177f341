/**
 * secp256k1 arithmetic on encoded points, using libsecp256k1 compiled to WebAssembly. This file
 * also verifies BIP 340 signatures with that library. Signature shares are computed with the scalar
 * arithmetic of limb-field.ts, so the verifier is independent of that code.
 * @module
 */

import { equalBytes, scalarBytes, sha256, utf8Bytes } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { bigEndian } from '../verifiers/field.ts';
import { encodedGroup } from './encoded.ts';
import { libsecp256k1 } from './libsecp256k1.ts';
import { isZero } from './scalar-field.ts';

const POINT_BYTES = 33;
const SCALAR_BYTES = 32;
/** SEC 1 v2 §2.3.3 encodes the identity as one zero byte. The library cannot represent it. */
const IDENTITY = Uint8Array.of(0);
const ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;

const isIdentity = (point: Uint8Array): boolean => point.length === IDENTITY.length;

function element(point: Uint8Array | null): Uint8Array {
  assert(point !== null, 'scalar multiplication must produce a valid point');
  return point;
}

function add(a: Uint8Array, b: Uint8Array): Uint8Array {
  if (isIdentity(a)) return b;
  if (isIdentity(b)) return a;
  return libsecp256k1().pointAdd(a, b, false) ?? IDENTITY;
}

/** Runs a library function that reports malformed input with a TypeError. */
function unlessMalformed<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch (error) {
    if (error instanceof TypeError) return undefined;
    throw error;
  }
}

/** SEC 1 v2 §2.3.3: the prefix is 2 if y is even, and 3 if it is odd. */
function compress(uncompressed: Uint8Array): Uint8Array {
  const point = uncompressed.slice(0, POINT_BYTES);
  point[0] = 2 + ((uncompressed.at(-1) ?? 0) & 1);
  return point;
}

/**
 * The group from SEC 2 v2 §2.4.1 with compressed points (RFC 9591 §6.5). Its elements are
 * uncompressed, because decompressing two points takes five times as long as adding them.
 */
export const encodedSecp256k1 = encodedGroup({
  pointBytes: POINT_BYTES,
  identity: IDENTITY,
  decode: (point) => unlessMalformed(() => libsecp256k1().pointCompress(point, false)),
  encode: compress,
  base: (scalar) => element(libsecp256k1().pointFromScalar(scalar, false)),
  multiply: (scalar, point) => element(libsecp256k1().pointMultiply(point, scalar, false)),
  add,
});

/** Returns `point + scalar * G`, or null for the identity. The point must be valid. */
export function addBaseSecp256k1(point: Uint8Array, scalar: Uint8Array): Uint8Array | null {
  if (isZero(scalar)) return point;
  const sum = encodedSecp256k1.combine([point, encodedSecp256k1.multiplyBase(scalar)], []);
  return isIdentity(sum) ? null : sum;
}

/** A BIP 340 tagged hash starts with two copies of the tag's hash. */
const CHALLENGE_TAG = sha256(utf8Bytes('BIP0340/challenge'));

/** The only length of message that the library's own verifier accepts. Bitcoin signs no other. */
const DIGEST_BYTES = 32;

/**
 * Verifies a BIP 340 signature on a message of any length.
 * @param publicKey the 32-byte x-only key.
 * @param signature 64 bytes.
 * @returns false for malformed input.
 */
export function verifyBip340(
  publicKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (publicKey.length !== SCALAR_BYTES || signature.length !== 2 * SCALAR_BYTES) return false;
  if (message.length === DIGEST_BYTES)
    return (
      unlessMalformed(() => libsecp256k1().verifySchnorr(message, publicKey, signature)) ?? false
    );
  const key = Uint8Array.of(2, ...publicKey);
  if (!encodedSecp256k1.isElement(key)) return false;
  const [x, response] = [signature.subarray(0, SCALAR_BYTES), signature.subarray(SCALAR_BYTES)];
  const s = bigEndian(response);
  if (s >= ORDER) return false;
  const digest = sha256(Buffer.concat([CHALLENGE_TAG, CHALLENGE_TAG, x, publicKey, message]));
  const negated = (ORDER - (bigEndian(digest) % ORDER)) % ORDER;
  const product =
    negated === 0n
      ? IDENTITY
      : element(libsecp256k1().pointMultiply(key, scalarBytes(negated), false));
  const nonce = add(
    s === 0n ? IDENTITY : element(libsecp256k1().pointFromScalar(response, false)),
    product,
  );
  // BIP 340 requires R to have an even y and the x given in the signature.
  return !isIdentity(nonce) && equalBytes(compress(nonce), Uint8Array.of(2, ...x));
}
