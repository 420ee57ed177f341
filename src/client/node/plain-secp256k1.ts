/**
 * Replaces libsecp256k1 in the library's bundle, which has no dependencies and no WebAssembly files.
 * It has only the functions that verify signatures and derive public keys.
 * @module
 */
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { bigEndian } from '../../threshold/verifiers/field.ts';

const { Point, Signature } = secp256k1;

export const libsecp256k1 = () => ({
  pointAddScalar: (point: Uint8Array, scalar: Uint8Array): Uint8Array =>
    Point.fromBytes(point)
      .add(Point.BASE.multiplyUnsafe(bigEndian(scalar)))
      .toBytes(),
  recover: (digest: Uint8Array, signature: Uint8Array, id: number): Uint8Array =>
    Signature.fromBytes(signature).addRecoveryBit(id).recoverPublicKey(digest).toBytes(),
  verifySchnorr: (message: Uint8Array, key: Uint8Array, signature: Uint8Array): boolean =>
    schnorr.verify(signature, message, key),
});
