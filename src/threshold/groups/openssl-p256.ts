/**
 * Constant-time multiplication of P-256 points by secret scalars, through OpenSSL's ECDH.
 * @module
 */
import { createECDH, type ECDH } from 'node:crypto';
import type { Scalar } from './scalar-field.ts';

function ecdhOf(k: Scalar): ECDH {
  const ecdh = createECDH('prime256v1');
  ecdh.setPrivateKey(k);
  return ecdh;
}

/** Returns kG in a SEC 1 encoding. k must not be zero. */
export const multiplyBaseP256 = (k: Scalar, format: 'compressed' | 'uncompressed'): Uint8Array =>
  ecdhOf(k).getPublicKey(null, format);

/** Returns the x-coordinate of kP. k must not be zero. */
export const productXP256 = (k: Scalar, point: Uint8Array): Uint8Array =>
  ecdhOf(k).computeSecret(point);
