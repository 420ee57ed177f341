/**
 * The interface for fast group arithmetic on encoded points, used on the signing hot path. The
 * implementations are C libraries, native or in WebAssembly. They are several times as fast as
 * JavaScript's bigint arithmetic, and they run in constant time for secret scalars, which bigint
 * arithmetic does not.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { assert } from '../../base/errors.ts';

/** A prime-order group whose points and scalars are encoded as in its RFC 9591 ciphersuite. */
export interface EncodedGroup {
  /** Multiplies the generator by a secret, non-zero scalar. */
  multiplyBase(scalar: Uint8Array): Uint8Array;
  /**
   * True if `point` canonically encodes an element of the prime-order group other than the
   * identity. Do not replace this with a batch check by random linear combination, which
   * small-order points pass with probability 1/2.
   */
  isElement(point: Uint8Array): boolean;
  /**
   * Returns the sum of the points in `sum` and of all the products. Every point must be a valid
   * element.
   */
  combine(sum: readonly Uint8Array[], products: readonly Product[]): Uint8Array;
}

/** A public point and the non-zero scalar to multiply it by. */
interface Product {
  readonly point: Uint8Array;
  readonly scalar: Uint8Array;
}

/** The primitives that a library must provide. */
export interface Operations {
  /** Length of an encoded element. */
  readonly pointBytes: number;
  readonly base: (scalar: Uint8Array) => Uint8Array;
  readonly multiply: (scalar: Uint8Array, point: Uint8Array) => Uint8Array;
  /** Must also accept the identity, in the library's own encoding. */
  readonly add: (a: Uint8Array, b: Uint8Array) => Uint8Array;
  /** Called only with input of the correct length. */
  readonly isValid: (point: Uint8Array) => boolean;
}

/** Size of the cache of valid elements. Each commitment is checked several times. */
const CACHED_ELEMENTS = 2_048;

export function encodedGroup(operations: Operations): EncodedGroup {
  const { pointBytes, base, multiply, add, isValid } = operations;
  const known = new BoundedMap<string, true>(CACHED_ELEMENTS);
  const cacheKey = (point: Uint8Array): string => Buffer.from(point).toString('latin1');
  return {
    multiplyBase(scalar) {
      const point = base(scalar);
      known.set(cacheKey(point), true);
      return point;
    },
    isElement(point) {
      if (point.length !== pointBytes) return false;
      const name = cacheKey(point);
      if (known.get(name) === true) return true;
      if (!isValid(point)) return false;
      known.set(name, true);
      return true;
    },
    combine(sum, products) {
      const all = [...sum, ...products.map(({ point, scalar }) => multiply(scalar, point))];
      const [first, ...rest] = all;
      assert(first !== undefined, 'sum must have at least one term');
      return rest.reduce(add, first);
    },
  };
}
