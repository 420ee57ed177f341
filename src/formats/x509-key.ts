/**
 * How X.509 represents a signing key: its SubjectPublicKeyInfo (RFC 5480, RFC 8410), its signature
 * algorithm, and the structure that carries a signature.
 * @module
 */

import { der, derInteger, derOid, TAG } from './der.ts';
import { ecdsaSpki } from './ecdsa-public-key.ts';
import type { SigningKey } from './types.ts';
import { ED25519 } from './x509-parts.ts';

const ECDSA_WITH_SHA256 = der(TAG.sequence, derOid('1.2.840.10045.4.3.2'));

const bitString = (bytes: Uint8Array): Uint8Array => der(TAG.bitString, Uint8Array.of(0), bytes);

/** The AlgorithmIdentifier of the key's signatures. */
export const signatureAlgorithm = ({ suite = 'ed25519' }: Pick<SigningKey, 'suite'>): Uint8Array =>
  suite === 'ed25519' ? ED25519 : ECDSA_WITH_SHA256;

/** Encodes an Ed25519 key as a SubjectPublicKeyInfo. */
export const ed25519PublicKey = (groupKey: Uint8Array): Uint8Array =>
  der(TAG.sequence, ED25519, bitString(groupKey));

/** Encodes the key as a SubjectPublicKeyInfo. */
export const publicKeyInfo = ({ suite = 'ed25519', groupKey }: SigningKey): Uint8Array =>
  suite === 'ed25519' ? ed25519PublicKey(groupKey) : ecdsaSpki(suite, groupKey);

/**
 * Completes a certificate, revocation list or certificate request.
 * @param signature the raw signature of `body`. For ECDSA, it starts with r and s.
 */
export function encodeSigned(
  key: Pick<SigningKey, 'suite'>,
  body: Uint8Array,
  signature: Uint8Array,
): Uint8Array {
  const algorithm = signatureAlgorithm(key);
  const [r, s] = [signature.subarray(0, 32), signature.subarray(32, 64)];
  const value = algorithm === ED25519 ? signature : der(TAG.sequence, derInteger(r), derInteger(s));
  return der(TAG.sequence, body, algorithm, bitString(value));
}
