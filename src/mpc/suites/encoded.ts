/**
 * Fast group arithmetic on encoded points, for the operations of every signature. The
 * implementations are C libraries compiled to WebAssembly. They are four to eight times as fast as
 * JavaScript with big integers, and take the same time for every secret scalar, which JavaScript
 * cannot guarantee.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { assert } from '../../base/errors.ts';

/** A prime-order group on encoded points and scalars, as its RFC 9591 ciphersuite encodes them. */
export interface EncodedGroup {
  /** Multiplies the generator. @param scalar secret, not zero. */
  multiplyBase(scalar: Uint8Array): Uint8Array;
  /**
   * Whether the encoding is canonical, and the point is in the prime-order group and not its
   * identity. Checking many points at once by a random linear combination is no substitute: points
   * of small order pass that with probability 1/2.
   */
  isElement(point: Uint8Array): boolean;
  /** Adds the points in `sum` and all products. The points must be elements. */
  combine(sum: readonly Uint8Array[], products: readonly Product[]): Uint8Array;
}

/** A public point, and the scalar to multiply it by, which is not zero. */
interface Product {
  readonly point: Uint8Array;
  readonly scalar: Uint8Array;
}

/** The operations of a library. */
export interface Operations {
  /** Length of an encoded element. */
  readonly pointBytes: number;
  readonly base: (scalar: Uint8Array) => Uint8Array;
  readonly multiply: (scalar: Uint8Array, point: Uint8Array) => Uint8Array;
  /** Must also work with the identity, in whatever encoding the library has for it. */
  readonly add: (a: Uint8Array, b: Uint8Array) => Uint8Array;
  /** @param point of the right length. */
  readonly isValid: (point: Uint8Array) => boolean;
}

/**
 * Number of valid elements that are remembered, because each commitment is checked several times.
 */
const KNOWN_ELEMENTS = 2_048;

/** Builds a group from the operations of a library. */
export function encodedGroup(operations: Operations): EncodedGroup {
  const { pointBytes, base, multiply, add, isValid } = operations;
  const known = new BoundedMap<string, true>(KNOWN_ELEMENTS);
  const nameOf = (point: Uint8Array): string => Buffer.from(point).toString('latin1');
  return {
    multiplyBase(scalar) {
      const point = base(scalar);
      known.set(nameOf(point), true);
      return point;
    },
    isElement(point) {
      if (point.length !== pointBytes) return false;
      const name = nameOf(point);
      if (known.get(name) === true) return true;
      if (!isValid(point)) return false;
      known.set(name, true);
      return true;
    },
    combine(sum, products) {
      const all = [...sum, ...products.map(({ point, scalar }) => multiply(scalar, point))];
      const [first, ...rest] = all;
      assert(first !== undefined, 'something to add up');
      return rest.reduce(add, first);
    },
  };
}
