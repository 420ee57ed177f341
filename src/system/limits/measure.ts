/**
 * Measures a message's size in bytes and items (list entries) without decoding it, in one pass and
 * without allocating. Size limits can thus be enforced before a parser runs. Malformed input gets
 * an arbitrary size, and its decoder rejects it later.
 * @module
 */
import type { Size } from '../../base/budgets.ts';

const FIELDS_PER_ITEM = 16;

/** Major types of RFC 8949, section 3.1. */
const [BYTE_STRING, TEXT_STRING, ARRAY, MAP] = [2, 3, 4, 5];

/**
 * The size of a CBOR message. The item count is capped at the byte count, because the message may
 * declare more items than it contains.
 */
export function measureCbor(body: Uint8Array): Size {
  let items = 0;
  for (let at = 0; at < body.length;) {
    const head = body[at++] ?? 0;
    const major = head >> 5;
    let argument = head & 31;
    if (argument >= 24) {
      const end = at + 2 ** Math.min(argument - 24, 3);
      for (argument = 0; at < end; at++) argument = argument * 256 + (body[at] ?? 0);
    }
    if (major === BYTE_STRING || major === TEXT_STRING) at += argument;
    else if (major === ARRAY) items += argument;
    else if (major === MAP) items += argument / FIELDS_PER_ITEM;
  }
  return { bytes: body.length, items: Math.min(Math.floor(items), body.length) };
}

const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

/** The size of a JSON text. Every list entry and every field counts as one item. */
export function measureJson(body: Uint8Array): Size {
  let items = 0;
  let isInString = false;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) at += byte === BACKSLASH ? 1 : 0;
    else if (byte === COMMA || byte === BRACKET || byte === BRACE) items++;
  }
  return { bytes: body.length, items };
}

/** The size of a message that has no items. */
export const measureBytes = (bytes: number): Size => ({ bytes, items: 0 });

/**
 * Measures a peer's message. By convention, a limit with as many items as bytes marks a message
 * that is not CBOR. Only the bytes of such a message are counted.
 */
export const measureMessage = (body: Uint8Array, limit: Size): Size =>
  limit.items >= limit.bytes || body.length > limit.bytes
    ? measureBytes(body.length)
    : measureCbor(body);

/** Describes how a size exceeds its limit; undefined if it does not. */
export function excessOf({ bytes, items }: Size, limit: Size): string | undefined {
  if (bytes > limit.bytes) return `${bytes} bytes (limit ${limit.bytes})`;
  return items > limit.items ? `${items} items (limit ${limit.items})` : undefined;
}
