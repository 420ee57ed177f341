/**
 * Modular arithmetic for shares, nonces and other secret scalars. They are byte arrays, because a
 * BigInt cannot be erased and its arithmetic is not constant-time. Public values may be BigInts.
 * sodium-field.ts and limb-field.ts implement the interface.
 * @module
 */

/** 32 bytes: little-endian for the 25519 groups, and big-endian for secp256k1 and P-256. */
export type Scalar = Uint8Array;

/** Operands must be reduced and are not modified. Each result is a new array with a reduced value. */
export interface ScalarField {
  add(a: Scalar, b: Scalar): Scalar;
  sub(a: Scalar, b: Scalar): Scalar;
  mul(a: Scalar, b: Scalar): Scalar;
  /** Reduces an integer of up to 64 bytes, which has the same byte order as a scalar. */
  reduce(wide: Uint8Array): Scalar;
}

export const SCALAR_BYTES = 32;
export const ZERO: Scalar = new Uint8Array(SCALAR_BYTES);

/** Reads every byte, whatever the value. */
export const isZero = (scalar: Scalar): boolean => scalar.reduce((a, b) => a | b, 0) === 0;

/** True for the canonical encoding of a scalar other than zero. The bytes may be secret. */
export function isNonzeroScalar(field: ScalarField, bytes: Uint8Array): boolean {
  if (bytes.length !== SCALAR_BYTES) return false;
  const reduced = field.reduce(bytes);
  const difference = reduced.reduce((bits, byte, k) => bits | (byte ^ (bytes[k] ?? 0)), 0);
  reduced.fill(0);
  return difference === 0 && !isZero(bytes);
}

/** An arena: a field that owns all of its results, and erases them together. */
export class ScalarArena implements ScalarField, Disposable {
  readonly #field: ScalarField;
  readonly #owned: Uint8Array[] = [];

  constructor(field: ScalarField) {
    this.#field = field;
  }

  add(a: Scalar, b: Scalar): Scalar {
    return this.own(this.#field.add(a, b));
  }

  sub(a: Scalar, b: Scalar): Scalar {
    return this.own(this.#field.sub(a, b));
  }

  mul(a: Scalar, b: Scalar): Scalar {
    return this.own(this.#field.mul(a, b));
  }

  reduce(wide: Uint8Array): Scalar {
    return this.own(this.#field.reduce(wide));
  }

  /** Takes ownership of other secret bytes, and returns them. */
  own(secret: Uint8Array): Uint8Array {
    this.#owned.push(secret);
    return secret;
  }

  wipe(): void {
    for (const secret of this.#owned.splice(0)) secret.fill(0);
  }

  [Symbol.dispose](): void {
    this.wipe();
  }
}
