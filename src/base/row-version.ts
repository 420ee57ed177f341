/**
 * Distinguishes corrupt rows in the embedded store from rows that another release of bzzz wrote.
 * Rows of another release must not be deleted, because that release may run on this data directory
 * again.
 * @module
 */
import * as dagCbor from '@ipld/dag-cbor';

/**
 * Call this for a row that failed to decode. Returns true if the row is intact and has a version
 * other than `known`, and false if it is corrupt.
 * @param row a DAG-CBOR map whose field `v` is its version.
 */
export function hasOtherVersion(row: Uint8Array, known: number): boolean {
  let document: unknown;
  try {
    document = dagCbor.decode(row);
  } catch {
    return false;
  }
  if (typeof document !== 'object' || document === null || !('v' in document)) return false;
  return Number.isSafeInteger(document.v) && document.v !== known;
}
