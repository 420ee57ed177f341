/**
 * Memoizes the decoding of points by the noble-curves library, which would repeat its checks each time
 * it sees the same bytes. Never pass it a secret.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';

/** The point methods whose results are cached. */
export interface MemoPoint {
  isTorsionFree(): boolean;
  toBytes(compressed?: boolean): Uint8Array;
}

/** Capacity of the point cache. Enough for a few dozen keys and all active sessions. */
const MEMO_POINTS = 2_048;

/**
 * Wraps `decode` with an LRU cache. The returned points behave like the library's own, except that
 * `isTorsionFree()` and `toBytes()` return cached results.
 * @param isTorsionFree an optional faster subgroup check.
 */
export function memoiseDecoding<P extends MemoPoint>(
  decode: (bytes: Uint8Array) => P,
  isTorsionFree: (point: P, bytes: Uint8Array) => boolean = (point) => point.isTorsionFree(),
  limit: number = MEMO_POINTS,
): (bytes: Uint8Array) => P {
  const cache = new BoundedMap<string, P>(limit);
  const decodeAndCheck = (bytes: Uint8Array): P => {
    const decoded = decode(bytes);
    return withCachedResults(decoded, isTorsionFree(decoded, bytes));
  };
  return (bytes) => {
    const name = Buffer.from(bytes).toString('latin1');
    const point = cache.get(name) ?? decodeAndCheck(bytes);
    // Setting the entry again marks it as recently used.
    cache.set(name, point);
    return point;
  };
}

/**
 * The library freezes its points, so the cached results go on an object that inherits from the
 * point.
 */
function withCachedResults<P extends MemoPoint>(point: P, torsionFree: boolean): P {
  const encoded = point.toBytes();
  const long = (): Uint8Array => point.toBytes(false);
  return Object.create(point, {
    isTorsionFree: { value: () => torsionFree },
    toBytes: {
      value: (compressed = true) => (compressed ? new Uint8Array(encoded) : long()),
    },
  });
}
