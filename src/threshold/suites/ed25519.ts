/**
 * The `ed25519` suite: FROST(Ed25519, SHA-512), RFC 9591 §6.1. It produces standard Ed25519
 * signatures (RFC 8032) that OpenSSL, OpenSSH and `node:crypto` can verify.
 * @module
 */
import { createHash } from 'node:crypto';
import { createFROST } from '@noble/curves/abstract/frost.js';
import { ed25519 } from '@noble/curves/ed25519.js';
import { sha512 } from '../../base/bytes.ts';
import { nativeSodium } from '../../base/native-sodium.ts';
import { verifyDigest, verifyWithOpenssl } from '../../formats/ed25519-verifier.ts';
import { computeChallenge, HASH_TAGS } from '../frost/helpers.ts';
import { encodedEd25519 } from '../groups/encoded-sodium.ts';
import { decodePoint, type Group, taggedSha512 } from '../groups/group.ts';
import { memoiseDecoding } from '../groups/memo.ts';
import { sodiumField } from '../groups/sodium-field.ts';
import type { FrostSuite } from '../types.ts';
import { createSuite } from './create-suite.ts';

const CONTEXT = 'FROST-ED25519-SHA512-v1';

const decodeOnce = memoiseDecoding(
  (bytes) => ed25519.Point.fromBytes(bytes),
  (point, bytes) => point.is0() || encodedEd25519.isElement(bytes),
);

/** The library's point class with memoized decoding. */
class Point extends ed25519.Point {
  static override fromBytes(bytes: Uint8Array): InstanceType<typeof ed25519.Point> {
    return decodeOnce(bytes);
  }
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof ed25519.Point;
  }
}

/**
 * libsodium takes half the time of OpenSSL. It may reject signatures that OpenSSL accepts, so
 * OpenSSL decides on a rejection, and hosts with and without the addon agree.
 */
const verifyWithSodium = (
  groupKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
): boolean =>
  groupKey.length === 32 &&
  signature.length === 64 &&
  (nativeSodium().addon?.crypto_sign_verify_detached(signature, message, groupKey) ||
    verifyWithOpenssl(groupKey, message, signature));

type EdwardsPoint = InstanceType<typeof ed25519.Point>;

const group: Group<EdwardsPoint> = {
  context: CONTEXT,
  Point,
  pointBytes: 32,
  hash: sha512,
  wideHash: taggedSha512,
  scalars: sodiumField,
  multiplyBase: encodedEd25519.multiplyBase,
  proofPointBytes: 32,
  decodeProofPoint: (bytes) => decodePoint(group, 'proof', bytes),
  encoded: encodedEd25519,
  normalise: (groupKey) => groupKey,
  isNormal: () => true,
};

export const ed25519Suite: FrostSuite = createSuite<EdwardsPoint>({
  name: 'ed25519',
  group,
  // The library's `ed25519_FROST` would run the subgroup check twice on every point.
  frost: createFROST({ name: CONTEXT, Point, hash: sha512, H2: '' }),
  // RFC 8032 hashes the challenge without a domain separation tag.
  computeChallenge: computeChallenge(group, ''),
  hashed: {
    h4: () => createHash('sha512').update(CONTEXT + HASH_TAGS.H4),
    challenge: (nonce, groupKey) => createHash('sha512').update(nonce).update(groupKey),
    verify: verifyDigest,
  },
  adjustOutcome: (commitments) => commitments,
  encodeSignature: (nonce, response) => new Uint8Array(Buffer.concat([nonce, response])),
  // The signers use libsodium, so a second implementation checks a new signature.
  verify: verifyWithOpenssl,
  verifyFaster: verifyWithSodium,
  publicKeyBytes: (groupKey) => new Uint8Array(groupKey),
});
