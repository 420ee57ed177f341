/** What the generators of all rows share. */
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';

/** What a row may cost beyond the fixed bounds, and why. Omit what does not apply. */
export interface Costs {
  /** Bytes that each request may leave on the disk, because a storage quota applies to them. */
  readonly storedBytes?: number;
  /** Audit rows of each request: for signatures, and for successful calls of a client. */
  readonly auditRows?: number;
  /** Memory that all requests of one sender may hold together, beyond the common bound. */
  readonly heapBytes?: number;
}

/** 32 bytes that differ for each `n`. */
export const hash = (n: number): Uint8Array<ArrayBuffer> =>
  new Uint8Array(sha256(utf8Bytes(`request ${n}`)));
export const hex = <T extends string>(n: number): T => toHex(hash(n)) as T;
export const many = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));
/** An address that nobody has written to. */
export const page = (n: number): string => `ucxl://shared:notes@lab:flood/page-${n}`;
