/**
 * Replaces libsecp256k1 in the library's bundle, which has no dependencies and no WebAssembly files.
 * It has only the functions that verify signatures and derive public keys. They return compressed
 * points, and are not constant-time.
 * @module
 */
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { bigEndian } from '../../threshold/verifiers/field.ts';

const { Point, Signature, utils } = secp256k1;
type Point = typeof Point.BASE;

const encoded = (point: Point): Uint8Array | null => (point.is0() ? null : point.toBytes());
const times = (point: Point, scalar: Uint8Array): Point => point.multiplyUnsafe(bigEndian(scalar));

export const libsecp256k1 = () => ({
  isPointCompressed: (point: Uint8Array) => utils.isValidPublicKey(point, true),
  pointFromScalar: (scalar: Uint8Array) => encoded(times(Point.BASE, scalar)),
  pointMultiply: (point: Uint8Array, scalar: Uint8Array) =>
    encoded(times(Point.fromBytes(point), scalar)),
  pointAdd: (a: Uint8Array, b: Uint8Array) => encoded(Point.fromBytes(a).add(Point.fromBytes(b))),
  pointAddScalar: (point: Uint8Array, scalar: Uint8Array) =>
    encoded(Point.fromBytes(point).add(times(Point.BASE, scalar))),
  recover: (digest: Uint8Array, signature: Uint8Array, id: number) =>
    encoded(Signature.fromBytes(signature).addRecoveryBit(id).recoverPublicKey(digest)),
});
