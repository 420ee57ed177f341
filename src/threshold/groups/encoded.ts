/**
 * The interface for fast group arithmetic on encoded points, used on the signing hot path. The
 * implementations are C libraries, native or in WebAssembly. They are several times as fast as
 * JavaScript's bigint arithmetic, and they run in constant time for secret scalars, which bigint
 * arithmetic does not.
 *
 * A group remembers which arrays hold valid elements, by object identity, so that a point is validated
 * once however often it is used. Never modify a point.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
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
   * Returns the sum of the points in `sum` and of all the products, which may be the identity.
   * @throws unless {@link isElement} is true for every point. The error has no particular type.
   */
  combine(sum: readonly Uint8Array[], products: readonly Product[]): Uint8Array;
}

/** A public point and the non-zero scalar to multiply it by. */
interface Product {
  readonly point: Uint8Array;
  readonly scalar: Uint8Array;
}

/**
 * The primitives that a library must provide. They compute on *elements*: points in the form that is
 * fastest for the library.
 */
export interface Operations {
  /** Length of an encoded point. */
  readonly pointBytes: number;
  /** The identity, both encoded and as an element. */
  readonly identity: Uint8Array;
  /** Returns undefined unless `isElement` should be true. The input has the correct length. */
  readonly decode: (point: Uint8Array) => Uint8Array | undefined;
  readonly encode: (element: Uint8Array) => Uint8Array;
  readonly base: (scalar: Uint8Array) => Uint8Array;
  /** Also accepts an encoded point of the correct length, and throws if `decode` would reject it. */
  readonly multiply: (scalar: Uint8Array, element: Uint8Array) => Uint8Array;
  /** Must also accept the identity. */
  readonly add: (a: Uint8Array, b: Uint8Array) => Uint8Array;
}

export function encodedGroup(operations: Operations): EncodedGroup {
  const { pointBytes, identity, decode, encode, base, multiply, add } = operations;
  const elements = new WeakMap<Uint8Array, Uint8Array>();
  const elementOf = (point: Uint8Array): Uint8Array | undefined => {
    const element =
      elements.get(point) ?? (point.length === pointBytes ? decode(point) : undefined);
    if (element !== undefined) elements.set(point, element);
    return element;
  };
  const pointOf = (element: Uint8Array): Uint8Array => {
    if (equalBytes(element, identity)) return element;
    const point = encode(element);
    elements.set(point, element);
    return point;
  };
  return {
    multiplyBase: (scalar) => pointOf(base(scalar)),
    isElement: (point) => elementOf(point) !== undefined,
    combine(sum, products) {
      const terms = sum.map((point) => {
        const element = elementOf(point);
        assert(element !== undefined, 'point must be a valid element');
        return element;
      });
      for (const { point, scalar } of products) {
        // The multiplication validates the point, so a separate check would do that work twice.
        assert(point.length === pointBytes, 'point must be a valid element');
        terms.push(multiply(scalar, elements.get(point) ?? point));
      }
      assert(terms.length > 0, 'sum must have at least one term');
      return pointOf(terms.reduce((total, term) => add(total, term)));
    },
  };
}
