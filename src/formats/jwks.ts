/**
 * Encodes a signing key as a JSON Web Key (JWK, RFC 7517), and as a key set (JWKS) against which
 * services verify tokens. The key ID is the key's thumbprint (RFC 7638), so every host computes the
 * same one.
 * @module
 */
import { sha256, utf8Bytes } from '../base/bytes.ts';
import { uncompressedPoint } from './ecdsa-public-key.ts';
import { JWS_ALGORITHMS } from './jws.ts';
import type { SigningKey, StandardSuite } from './types.ts';

/** Only the required members, in the order of a thumbprint (RFC 7638 §3.2). */
export interface PublicJwk {
  readonly crv: 'Ed25519' | 'P-256' | 'secp256k1';
  readonly kty: 'OKP' | 'EC';
  readonly x: string;
  readonly y?: string;
}

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

/** RFC 8037 §2, RFC 7518 §6.2.1 and RFC 8812 §3.1. */
export function publicJwk(suite: StandardSuite, publicKey: Uint8Array): PublicJwk {
  if (suite === 'ed25519') return { crv: 'Ed25519', kty: 'OKP', x: base64url(publicKey) };
  const point = uncompressedPoint(suite, publicKey);
  return {
    crv: suite === 'ecdsa-p256' ? 'P-256' : 'secp256k1',
    kty: 'EC',
    x: base64url(point.subarray(1, 33)),
    y: base64url(point.subarray(33)),
  };
}

/** The `kid` of the key in its key set and in its tokens. */
export const jwkThumbprint = ({ suite, groupKey }: Required<SigningKey>): string =>
  base64url(sha256(utf8Bytes(JSON.stringify(publicJwk(suite, groupKey)))));

export function jwksText(key: Required<SigningKey>): string {
  const algorithms = JWS_ALGORITHMS[key.suite];
  // Ed25519 has two algorithm names. With `alg`, verifiers would reject tokens that use the other.
  const alg = algorithms.length === 1 ? algorithms[0] : undefined;
  const jwk = { kid: jwkThumbprint(key), use: 'sig', alg, ...publicJwk(key.suite, key.groupKey) };
  return `${JSON.stringify({ keys: [jwk] }, undefined, 2)}\n`;
}
