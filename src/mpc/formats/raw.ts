/**
 * Bytes that no reader knows: what they begin with, size, and hash.
 * @module
 */
import { sha256, toHex } from '../../base/bytes.ts';
import { firstLine } from './first-line.ts';
import { type Resemblance, resemblance } from './resemblance.ts';
import type { Reading } from './types.ts';
import { quote } from './words.ts';

/** Enough to describe a message of any length. */
export interface RawMessage {
  /** The whole message, or its first 4096 bytes. */
  readonly head: Uint8Array;
  readonly size: number;
  /** Of the whole message. */
  readonly sha256: Uint8Array;
}

const HEX_BYTES = 32;

/** The same for a message that is there as a whole. @param hash its SHA-256. */
export const rawMessage = (message: Uint8Array, hash = sha256(message)): RawMessage => ({
  head: message,
  size: message.length,
  sha256: hash,
});

/**
 * Describes a message that no reader knows, or that is too large to be read at once.
 * The fields `resembles` and `undecided` tell the rules which formats it could pass for.
 */
export function describeRaw(
  { head, size, sha256: hash }: RawMessage,
  { resembles, undecided }: Resemblance = resemblance(head, size),
): Reading {
  const line = firstLine(head, 60);
  const start = line === undefined ? toHex(head.subarray(0, HEX_BYTES)) : quote(line, 60);
  const begins = size === 0 ? '' : `${start}, `;
  const warning = resembles.length === 0 ? '' : `unclear, could be ${resembles.join(' or ')}; `;
  return {
    form: 'raw',
    text: `${warning}${begins}${size} bytes, SHA-256 ${toHex(hash)}`,
    fields: {
      size,
      sha256: toHex(hash),
      start: size === 0 ? '' : start,
      resembles,
      ...(undecided.length === 0 ? {} : { undecided }),
    },
  };
}
