/**
 * An opaque container for key shares and the values that they are computed from. Most code only
 * passes a secret on, copies it or wipes it. Only {@link reveal} returns its bytes, and
 * test/structure/audit-scope.test.ts lists the files that may call it.
 *
 * This prevents accidental leaks. It is no defense against hostile code in the same process.
 * @module
 */
import { timingSafeEqual } from 'node:crypto';
import { assert } from '../base/errors.ts';

const REDACTED = '[redacted]';

let bytesOf: (secret: Secret) => Uint8Array | undefined;

/** Secret bytes with one owner, who must call {@link wipe} or declare the secret with `using`. */
export class Secret implements Disposable {
  #bytes: Uint8Array | undefined;

  /**
   * The only enumerable property. A symbol cannot be serialized, so `encode` and `structuredClone`
   * throw instead of silently writing an empty map. It is unique, so a deep comparison never
   * mistakes two secrets for equal.
   */
  protected readonly contents: symbol = Symbol('redacted');

  static {
    bytesOf = (secret) => secret.#bytes;
  }

  /** Takes ownership of `bytes`, without copying them. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /**
   * Returns a copy, which must be wiped separately.
   * @throws INTERNAL after {@link wipe}.
   */
  copy(): Secret {
    // Not `slice`, which returns a view if the bytes are a Buffer.
    return new Secret(new Uint8Array(reveal(this)));
  }

  /**
   * Compares two secrets in constant time.
   * @throws INTERNAL if either has been wiped.
   */
  equals(other: Secret): boolean {
    const [a, b] = [reveal(this), reveal(other)];
    return a.length === b.length && timingSafeEqual(a, b);
  }

  /** Overwrites the bytes with zeros and makes the secret unusable. Idempotent. */
  wipe(): void {
    this.#bytes?.fill(0);
    this.#bytes = undefined;
  }

  [Symbol.dispose](): void {
    this.wipe();
  }

  toString(): string {
    return REDACTED;
  }

  toJSON(): string {
    return REDACTED;
  }

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return REDACTED;
  }
}

/**
 * Returns a secret's own bytes, not a copy. The caller must not keep or modify them.
 * @throws INTERNAL if the secret has been wiped.
 */
export function reveal(secret: Secret): Uint8Array {
  const bytes = bytesOf(secret);
  assert(bytes !== undefined, 'a secret must not be used after it is wiped');
  return bytes;
}
