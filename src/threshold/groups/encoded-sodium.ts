/**
 * edwards25519 and ristretto255 arithmetic on encoded points, using libsodium. The native addon
 * has no ristretto255, so that group always runs in WebAssembly.
 * @module
 */
import sodium from 'libsodium-wrappers-sumo';
import { equalBytes } from '../../base/bytes.ts';
import { type NativeSodium, nativeSodium } from '../../base/native-sodium.ts';
import { encodedGroup } from './encoded.ts';

await sodium.ready;

const POINT_BYTES = 32;

/** Returns the point that `write` computes with the addon, or undefined if there is no addon. */
function natively(write: (addon: NativeSodium, out: Uint8Array) => void): Uint8Array | undefined {
  const { addon } = nativeSodium();
  if (addon === undefined) return undefined;
  // An addon needs memory outside V8's heap. Taking it from Buffer's pool saves an allocation.
  const out = Buffer.allocUnsafe(POINT_BYTES);
  write(addon, out);
  return new Uint8Array(out);
}

/** The prime-order subgroup of edwards25519 (RFC 9591 §6.1). */
export const encodedEd25519 = encodedGroup({
  pointBytes: POINT_BYTES,
  identity: new Uint8Array(POINT_BYTES).with(0, 1),
  decode: (point) =>
    (nativeSodium().addon ?? sodium).crypto_core_ed25519_is_valid_point(point) ? point : undefined,
  encode: (element) => element,
  base: (scalar) =>
    natively((addon, out) => addon.crypto_scalarmult_ed25519_base_noclamp(out, scalar)) ??
    sodium.crypto_scalarmult_ed25519_base_noclamp(scalar),
  multiply: (scalar, point) =>
    natively((addon, out) => addon.crypto_scalarmult_ed25519_noclamp(out, scalar, point)) ??
    sodium.crypto_scalarmult_ed25519_noclamp(scalar, point),
  add: (a, b) =>
    natively((addon, out) => addon.crypto_core_ed25519_add(out, a, b)) ??
    sodium.crypto_core_ed25519_add(a, b),
});

const RISTRETTO_IDENTITY = new Uint8Array(POINT_BYTES);

/** ristretto255 (RFC 9496, RFC 9591 §6.2). */
export const encodedRistretto255 = encodedGroup({
  pointBytes: POINT_BYTES,
  identity: RISTRETTO_IDENTITY,
  decode: (point) =>
    sodium.crypto_core_ristretto255_is_valid_point(point) && !equalBytes(point, RISTRETTO_IDENTITY)
      ? point
      : undefined,
  encode: (element) => element,
  base: (scalar) => sodium.crypto_scalarmult_ristretto255_base(scalar),
  multiply: (scalar, point) => sodium.crypto_scalarmult_ristretto255(scalar, point),
  add: (a, b) => sodium.crypto_core_ristretto255_add(a, b),
});
