/** Helpers for the request generators of the flood tests. */
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';

/** The resources that a flood may use beyond the fixed bounds. */
export interface Costs {
  /** Bytes that each request may leave on disk. A storage quota bounds their total. */
  readonly storedBytes?: number;
  /** Audit events per request, for signatures and successful client calls. */
  readonly auditRows?: number;
  /** Additional memory that all requests of one sender may hold together. */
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
