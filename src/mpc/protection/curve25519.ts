/**
 * Synchronous Ed25519 (RFC 8032) and X25519 (RFC 7748) on raw 32-byte keys, with OpenSSL.
 * @module
 */
import {
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto';
import { reveal, Secret } from '../../threshold/secret.ts';

export const KEY_BYTES = 32;
export const SIGNATURE_BYTES = 64;

/** The DER bytes that precede a private key (RFC 8410, section 7). */
const PKCS8_PREFIX = {
  Ed25519: '302e020100300506032b657004220420',
  X25519: '302e020100300506032b656e04220420',
} as const;
type Curve = keyof typeof PKCS8_PREFIX;

function importPrivate(curve: Curve, secret: Secret): KeyObject {
  const key = Buffer.concat([Buffer.from(PKCS8_PREFIX[curve], 'hex'), reveal(secret)]);
  using _owned = new Secret(key);
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' });
}

function importPublic(crv: Curve, raw: Uint8Array): KeyObject {
  const x = Buffer.from(raw).toString('base64url');
  return createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv, x } });
}

export function publicKeyOf(curve: Curve, secret: Secret): Uint8Array {
  const { x = '' } = createPublicKey(importPrivate(curve, secret)).export({ format: 'jwk' });
  return new Uint8Array(Buffer.from(x, 'base64url'));
}

export const signDigest = (seed: Secret, digest: Uint8Array): Uint8Array =>
  new Uint8Array(sign(null, digest, importPrivate('Ed25519', seed)));

export const verifyDigest = (key: Uint8Array, digest: Uint8Array, signature: Uint8Array): boolean =>
  verify(null, digest, importPublic('Ed25519', key), signature);

/** Returns undefined if the public key has low order, because anyone could compute the result. */
function sharedSecret(secret: Secret, key: Uint8Array): Secret | undefined {
  const privateKey = importPrivate('X25519', secret);
  const publicKey = importPublic('X25519', key);
  try {
    return new Secret(diffieHellman({ privateKey, publicKey }));
  } catch {
    // OpenSSL rejects a result of zero.
    return undefined;
  }
}

/** Derives a symmetric key with X25519 and HKDF. Returns undefined for a key of low order. */
export function sharedKey(
  secret: Secret,
  key: Uint8Array,
  info: Uint8Array,
): KeyObject | undefined {
  using shared = sharedSecret(secret, key);
  if (shared === undefined) return undefined;
  using derived = new Secret(
    new Uint8Array(hkdfSync('sha256', reveal(shared), '', info, KEY_BYTES)),
  );
  return createSecretKey(reveal(derived));
}

/** Whether an X25519 public key is canonical, so that it has one spelling, and not of low order. */
export function isSafeX25519Key(key: Uint8Array): boolean {
  const u = BigInt(`0x${Buffer.from(key).reverse().toString('hex')}`);
  const anyScalar = new Secret(new Uint8Array(KEY_BYTES));
  return u < 2n ** 255n - 19n && sharedSecret(anyScalar, key) !== undefined;
}
