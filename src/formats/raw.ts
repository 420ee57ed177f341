/**
 * Describes a message to be signed that has no known format (`raw`), by its first bytes, size and
 * hash.
 * @module
 */

import { sha256, toHex } from '../base/bytes.ts';
import { counted } from '../base/counted.ts';
import { quote } from './display-text.ts';
import { firstLine } from './first-line.ts';
import { type SniffResult, sniffFormats } from './sniffing.ts';
import type { ParsedMessage } from './types.ts';

/** The data needed to describe a message of any size. */
export interface RawMessage {
  /** The whole message, or its first 4096 bytes. */
  readonly head: Uint8Array;
  readonly size: number;
  /** Hash of the whole message. */
  readonly sha256: Uint8Array;
}

const HEX_BYTES = 32;

/**
 * Wraps a message that is entirely in memory.
 * @param hash its SHA-256, if already known.
 */
export const rawMessage = (message: Uint8Array, hash = sha256(message)): RawMessage => ({
  head: message,
  size: message.length,
  sha256: hash,
});

/**
 * Describes a message that no parser accepts, or that is too large to parse. The field `resembles`
 * lists the formats that a lenient verifier could mistake the message for. `undecided` lists the
 * formats for which `head` is too short to tell. The key's signing rules use both fields.
 */
export function describeRaw(
  { head, size, sha256: hash }: RawMessage,
  { resembles, undecided }: SniffResult = sniffFormats(head, size),
): ParsedMessage {
  const line = firstLine(head, 60);
  const start = line === undefined ? toHex(head.subarray(0, HEX_BYTES)) : quote(line, 60);
  const begins = size === 0 ? '' : `${start}, `;
  const warning = resembles.length === 0 ? '' : `ambiguous, could be ${resembles.join(' or ')}; `;
  return {
    form: 'raw',
    text: `${warning}${begins}${counted(size, 'byte')}, SHA-256 ${toHex(hash)}`,
    fields: {
      size,
      sha256: toHex(hash),
      start: size === 0 ? '' : start,
      resembles,
      ...(undecided.length === 0 ? {} : { undecided }),
    },
  };
}

/** Describes the message of an ECDSA request with the hash `none`. */
export const describeDigest = (digest: Uint8Array): ParsedMessage => ({
  form: 'digest',
  text: `bare digest ${toHex(digest)}, which could stand for any message`,
  fields: { digest: toHex(digest) },
});
