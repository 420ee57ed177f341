/**
 * Verifies the signatures of all suites in a browser, where the daemon's verifiers cannot run. It is
 * loaded at the first signature.
 * @module
 */
import { ed25519, ristretto255 } from '@noble/curves/ed25519.js';
import { p256, p256_hasher } from '@noble/curves/nist.js';
import { schnorr, secp256k1, secp256k1_hasher } from '@noble/curves/secp256k1.js';
import { bytesToNumberBE, bytesToNumberLE, concatBytes, equalBytes } from '@noble/curves/utils.js';
import { sha256, sha512 } from '@noble/hashes/sha2.js';
import { keccak_256 } from '@noble/hashes/sha3.js';
import type { EcdsaSuiteName, FrostSuiteName } from '../../threshold/suite-names.ts';
import type { Claim, Verifier } from '../signed-response.ts';
import type { Hash } from '../types.ts';

const digest = (hash: Hash, message: Uint8Array): Uint8Array =>
  hash === 'none' ? message : (hash === 'sha256' ? sha256 : keccak_256)(message);

/** RFC 9591 §6.4 and §6.5 */
function verifyWeierstrass(claim: Claim, hasher: typeof p256_hasher, context: string): boolean {
  const { publicKey, message, signature } = claim;
  const { Point } = hasher;
  const [nonce, response] = [signature.subarray(0, 33), signature.subarray(33)];
  const input = concatBytes(nonce, publicKey, message);
  const challenge = hasher.hashToScalar(input, { DST: `FROST-${context}-SHA256-v1chal` });
  const expected = Point.fromBytes(nonce).add(Point.fromBytes(publicKey).multiplyUnsafe(challenge));
  return (
    response.length === 32 && Point.BASE.multiplyUnsafe(bytesToNumberBE(response)).equals(expected)
  );
}

/** RFC 9591 §6.2 */
function verifyRistretto({ publicKey, message, signature }: Claim): boolean {
  const { Point } = ristretto255;
  const [nonce, response] = [signature.subarray(0, 32), signature.subarray(32)];
  const tag = new TextEncoder().encode('FROST-RISTRETTO255-SHA512-v1chal');
  const challenge = Point.Fn.create(
    bytesToNumberLE(sha512(concatBytes(tag, nonce, publicKey, message))),
  );
  const expected = Point.fromBytes(nonce).add(Point.fromBytes(publicKey).multiplyUnsafe(challenge));
  return (
    response.length === 32 && Point.BASE.multiplyUnsafe(bytesToNumberLE(response)).equals(expected)
  );
}

/** The recovery ID follows r and s. It must be right too, because Ethereum relies on it. */
function verifyRecoverable({ hash = 'sha256', publicKey, message, signature }: Claim): boolean {
  const parsed = secp256k1.Signature.fromBytes(signature.subarray(0, -1));
  const signer = parsed.addRecoveryBit(signature[64] ?? -1).recoverPublicKey(digest(hash, message));
  return !parsed.hasHighS() && equalBytes(signer.toBytes(), publicKey);
}

const BY_SUITE = new Map<string, Verifier['verify']>(
  Object.entries({
    ed25519: ({ signature, message, publicKey }) =>
      ed25519.verify(signature, message, publicKey, { zip215: false }),
    'secp256k1-tr': ({ signature, message, publicKey }) =>
      schnorr.verify(signature, message, publicKey),
    secp256k1: (claim) => verifyWeierstrass(claim, secp256k1_hasher, 'secp256k1'),
    p256: (claim) => verifyWeierstrass(claim, p256_hasher, 'P256'),
    ristretto255: verifyRistretto,
    'ecdsa-p256': ({ hash = 'sha256', signature, message, publicKey }) =>
      p256.verify(signature, digest(hash, message), publicKey, { prehash: false }),
    'ecdsa-secp256k1': verifyRecoverable,
  } satisfies Record<FrostSuiteName | EcdsaSuiteName, Verifier['verify']>),
);

export const VERIFIER: Verifier = {
  digest,
  verify(claim) {
    try {
      return BY_SUITE.get(claim.suite)?.(claim) ?? false;
    } catch {
      // A point or a scalar is malformed.
      return false;
    }
  },
};
