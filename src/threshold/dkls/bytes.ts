/**
 * Encodings of scalars, bit vectors and messages. A message is the concatenation of fixed-length
 * fields, and its layout lists their names and lengths. The typed-array views assume a
 * little-endian processor, as on every supported platform.
 * @module
 */
import { Abort } from './abort.ts';

/** Reads a public big-endian integer. */
export const toBigInt = (bytes: Uint8Array): bigint =>
  BigInt(`0x${Buffer.from(bytes).toString('hex')}`);

/** Bit `i` of a bit vector. The least significant bit of each byte comes first. */
export const bit = (bytes: Uint8Array, i: number): number => ((bytes[i >> 3] ?? 0) >> (i & 7)) & 1;

export const asWords = (bytes: Uint8Array): Int32Array =>
  new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);

export const asLimbs = (bytes: Uint8Array): Uint16Array =>
  new Uint16Array(bytes.buffer, bytes.byteOffset, bytes.length / 2);

export const asBytes = (view: ArrayBufferView): Uint8Array =>
  new Uint8Array(view.buffer, view.byteOffset, view.byteLength);

/** The length in bytes of each field of a message, in wire order. */
export type Layout = Readonly<Record<string, number>>;
export type Fields<L extends Layout> = { readonly [Name in keyof L]: Uint8Array };

export const lengthOf = (layout: Layout): number =>
  Object.values(layout).reduce((sum, length) => sum + length, 0);

export const pack = <L extends Layout>(layout: L, fields: Fields<L>): Uint8Array =>
  Buffer.concat(Object.keys(layout).map((name: keyof L) => fields[name]));

/**
 * Splits a message into copies of its fields, which are aligned for the views above.
 * @param sender the signer to name in the error.
 * @throws Abort unless the message has exactly the length of the layout.
 */
export function unpack<L extends Layout>(
  layout: L,
  message: Uint8Array | undefined,
  sender?: number,
): Fields<L> {
  if (message?.length !== lengthOf(layout)) throw new Abort('encoding', sender);
  const fields: Record<string, Uint8Array> = {};
  let at = 0;
  for (const [name, length] of Object.entries(layout)) {
    fields[name] = new Uint8Array(message.subarray(at, at + length));
    at += length;
  }
  return fields as Fields<L>;
}

/** The length of a string that is reduced to a scalar. With 32 bytes, P-256 has a bias of 2^-32. */
export const WIDE_BYTES = 48;
