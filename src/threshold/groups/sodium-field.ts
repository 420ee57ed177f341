/**
 * The scalar field of edwards25519 and ristretto255, which have the same order. It runs in
 * libsodium's WebAssembly build, because the native addon exports no product of scalars.
 *
 * The wrapper copies operands and results to its WebAssembly memory and frees them without erasing
 * them, so they remain there until later calls reuse that memory.
 * @module
 */
import sodium from 'libsodium-wrappers-sumo';
import { SCALAR_BYTES, type ScalarField } from './scalar-field.ts';

await sodium.ready;

export const sodiumField: ScalarField = {
  add: (a, b) => sodium.crypto_core_ed25519_scalar_add(a, b),
  sub: (a, b) => sodium.crypto_core_ed25519_scalar_sub(a, b),
  mul: (a, b) => sodium.crypto_core_ed25519_scalar_mul(a, b),
  reduce(wide) {
    const padded = new Uint8Array(2 * SCALAR_BYTES);
    padded.set(wide);
    const scalar = sodium.crypto_core_ed25519_scalar_reduce(padded);
    padded.fill(0);
    return scalar;
  },
};
