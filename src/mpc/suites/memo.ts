/**
 * Remembers the results of expensive checks on public data: decoded points and valid signatures.
 * The noble-curves library would repeat them for each use of the same bytes, and they are most of
 * the cost of a signature share.
 *
 * Only successful checks are remembered, and only public data: never pass a secret.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { taggedHash, toHex } from '../../base/bytes.ts';

/** The methods of a point whose results are remembered. */
export interface MemoPoint {
  isTorsionFree(): boolean;
  toBytes(compressed?: boolean): Uint8Array;
}

/** Number of remembered points: enough for a few dozen keys and all sessions in progress. */
const MEMO_POINTS = 2_048;

/** Number of remembered signatures: more than are in progress at a time. */
const MEMO_SIGNATURES = 256;

/**
 * Adds a least-recently-used table to `decode`. The returned points answer `isTorsionFree()` and
 * `toBytes()` from memory; all else is the library's own point.
 * @param isTorsionFree the check for the prime-order group, if there is a faster one.
 */
export function memoiseDecoding<P extends MemoPoint>(
  decode: (bytes: Uint8Array) => P,
  isTorsionFree: (point: P, bytes: Uint8Array) => boolean = (point) => point.isTorsionFree(),
  limit: number = MEMO_POINTS,
): (bytes: Uint8Array) => P {
  const known = new BoundedMap<string, P>(limit);
  const remembering = (bytes: Uint8Array): P => {
    const decoded = decode(bytes);
    return withKnownResults(decoded, isTorsionFree(decoded, bytes));
  };
  return (bytes) => {
    const name = Buffer.from(bytes).toString('latin1');
    const point = known.get(name) ?? remembering(bytes);
    // Setting it again marks it as recently used.
    known.set(name, point);
    return point;
  };
}

/** The library freezes its points, so the results are put on an object that inherits from one. */
function withKnownResults<P extends MemoPoint>(point: P, torsionFree: boolean): P {
  const encoded = point.toBytes();
  const long = (): Uint8Array => point.toBytes(false);
  return Object.create(point, {
    isTorsionFree: { value: () => torsionFree },
    toBytes: {
      value: (compressed = true) => (compressed ? new Uint8Array(encoded) : long()),
    },
  });
}

/**
 * Adds a memory of valid signatures to `verify`. The host that adds up a signature verifies it,
 * signs the result record, and verifies that again.
 */
export function rememberValid(
  verify: (groupKey: Uint8Array, message: Uint8Array, signature: Uint8Array) => boolean,
): typeof verify {
  const valid = new BoundedMap<string, true>(MEMO_SIGNATURES);
  return (groupKey, message, signature) => {
    const name = toHex(taggedHash('bzzz/verified/1', groupKey, message, signature));
    if (valid.get(name) === true) return true;
    const holds = verify(groupKey, message, signature);
    if (holds) valid.set(name, true);
    return holds;
  };
}
