/**
 * Unwraps the X25519 recipient stanzas of age v1 files (https://c2sp.org/age) with a key of the
 * suite `x25519`. A stanza holds the file's key, encrypted to one recipient that it does not name.
 *
 * X25519 identifies a point by its Montgomery coordinate u, but interpolation must add points.
 * Holders therefore work on the equivalent Edwards curve (RFC 7748, section 4.1). Each u corresponds
 * to two Edwards points, P and -P, which lead to the same X25519 result.
 * @module
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { bytesToNumberLE } from '@noble/curves/utils.js';
import sodium from 'libsodium-wrappers-sumo';
import { memoizeWeak } from '../../base/memoize.ts';
import { openBody, TAG_BYTES } from './aead.ts';
import { EDWARDS, POINT_BYTES } from './groups.ts';

const FILE_KEY_BYTES = 16;
const SIGN_BIT = 0x80;

export interface Stanza {
  /** The sender's ephemeral public key, which age calls the ephemeral share. */
  readonly share: Uint8Array;
  /** The encrypted file key. */
  readonly body: Uint8Array;
}

/**
 * Converts a public u to the Edwards point whose sign bit is clear.
 * @returns undefined unless u is canonical, on the curve and of prime order.
 */
export function toEdwards(bytes: Uint8Array): Uint8Array | undefined {
  const { Fp } = ed25519.Point;
  if (bytes.length !== POINT_BYTES) return undefined;
  const u = bytesToNumberLE(bytes);
  // This also excludes u = -1, for which the map is undefined.
  if (u >= Fp.ORDER - 1n) return undefined;
  const point = Fp.toBytes(Fp.div(Fp.sub(u, 1n), Fp.add(u, 1n)));
  return EDWARDS.isElement(point) ? point : undefined;
}

/** The inverse of {@link toEdwards}, for valid public points. */
export const toMontgomery = memoizeWeak(
  (point: Uint8Array): Uint8Array => sodium.crypto_sign_ed25519_pk_to_curve25519(point),
);

/** True if two Edwards points are the same X25519 public key. */
export const equalUpToSign = (a: Uint8Array, b: Uint8Array): boolean =>
  a.every((byte, i) => [0, i === POINT_BYTES - 1 ? SIGN_BIT : 0].includes(byte ^ (b[i] ?? 0)));

/** Returns the point that the holders must multiply, or undefined if no key can open the stanza. */
export const pointOf = ({ share, body }: Stanza): Uint8Array | undefined =>
  body.length === FILE_KEY_BYTES + TAG_BYTES ? toEdwards(share) : undefined;

/**
 * @param recipient the X25519 public key.
 * @param product the product of the private key and the stanza's {@link pointOf | point}.
 * @returns the file key, or undefined if the stanza is for another recipient.
 */
export function unwrapStanza(
  recipient: Uint8Array,
  { share, body }: Stanza,
  product: Uint8Array,
): Uint8Array | undefined {
  const secret = sodium.crypto_sign_ed25519_pk_to_curve25519(product);
  const salt = Buffer.concat([share, recipient]);
  const info = 'age-encryption.org/v1/X25519';
  const fileKey = openBody({ secret, salt, info }, body, new Uint8Array());
  secret.fill(0);
  return fileKey;
}
