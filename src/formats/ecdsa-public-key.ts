/**
 * Encodings of ECDSA public keys. bzzz stores a key as a compressed point: the byte 2 or 3, and x.
 * Most other formats need the uncompressed point: the byte 4, x and y (SEC 1 v2 §2.3.3). This file
 * loads no curve library.
 * @module
 */
import { ECDH } from 'node:crypto';
import type { StandardEcdsaSuite } from './types.ts';

/**
 * `name` is OpenSSL's name of the curve. `prefix` is the DER of a SubjectPublicKeyInfo that precedes
 * the point (RFC 5480 §2).
 */
const CURVES = {
  'ecdsa-secp256k1': {
    name: 'secp256k1',
    prefix: '3056301006072a8648ce3d020106052b8104000a034200',
  },
  'ecdsa-p256': {
    name: 'prime256v1',
    prefix: '3059301306072a8648ce3d020106082a8648ce3d030107034200',
  },
} as const;

/** @throws if the point is not on the curve. */
export const uncompressedPoint = (suite: StandardEcdsaSuite, publicKey: Uint8Array): Uint8Array =>
  ECDH.convertKey(publicKey, CURVES[suite].name) as Buffer;

/** Does not check that the coordinates are on a curve. */
export const compressedPoint = (x: Uint8Array, y: Uint8Array): Uint8Array =>
  Uint8Array.of(2 + ((y.at(-1) ?? 0) & 1), ...x);

/** Encodes a SubjectPublicKeyInfo. The point is uncompressed, as browsers require. */
export const ecdsaSpki = (suite: StandardEcdsaSuite, publicKey: Uint8Array): Uint8Array =>
  Uint8Array.of(
    ...Buffer.from(CURVES[suite].prefix, 'hex'),
    ...uncompressedPoint(suite, publicKey),
  );
