/**
 * The stored format of content that is encrypted to a list of members:
 *
 * ```
 * "bzzz/sealed/1\n"                                                          14 bytes
 * length of the list, big-endian                                              4
 * list: {at, readers: [{peer, box}]}                                          DAG-CBOR
 * check (key commitment)                                                     32
 * secretstream header                                                        24
 * encrypted chunks of 65,536 + 17 bytes; the last may be shorter
 * ```
 *
 * This file encodes the *preamble*, which is everything before the secretstream header. `at` is the
 * canonical address that the content was written for. Each `box` is the same random 32-byte secret,
 * encrypted to one reader.
 *
 * Only the media type in the signed version record says whether content is encrypted. The magic
 * bytes prove nothing, because anyone can store a file that starts with them.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import type { ChunkReader } from '../../base/chunk-reader.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { BzzzError, isBadMessage } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';

const MAGIC = utf8Bytes('bzzz/sealed/1\n');
const PREFIX_BYTES = MAGIC.length + 4;
const CHECK_BYTES = 32;
/** The 32-byte secret plus the 48-byte overhead of `crypto_box_seal`. */
const BOX_BYTES = 80;
const LIST_BYTES = 65_536;

/** The secret, encrypted to one reader. */
export interface Box {
  readonly peer: PeerId;
  readonly box: Uint8Array;
}

export interface Preamble {
  /** The canonical address. */
  readonly at: string;
  readonly readers: readonly Box[];
  /** All bytes before the check. The check is derived from them, and so authenticates them. */
  readonly covered: Uint8Array;
  readonly check: Uint8Array;
}

const listSchema = wireObject({
  at: field.text(LIMITS.addressBytes),
  readers: z
    .array(wireObject({ peer: field.peerId, box: field.bytes(BOX_BYTES) }))
    .min(1)
    .max(LIMITS.rosterMembers),
});

/** Encodes the part of the preamble that the check covers. */
export function encodeCovered(at: string, readers: readonly Box[]): Uint8Array {
  const list = encode({ at, readers });
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, list.length);
  return new Uint8Array(Buffer.concat([MAGIC, length, list]));
}

/** @throws BAD_MESSAGE, also for trailing bytes. */
export function readPreamble(bytes: Uint8Array): Preamble {
  const length = lengthOf(bytes.subarray(0, PREFIX_BYTES));
  if (length === undefined || length !== bytes.length) {
    throw new BzzzError('BAD_MESSAGE', 'invalid header in encrypted content');
  }
  const end = length - CHECK_BYTES;
  const list = bytes.subarray(PREFIX_BYTES, end);
  return {
    ...decode('reader list', listSchema, list, LIST_BYTES),
    covered: bytes.subarray(0, end),
    check: bytes.subarray(end),
  };
}

/** Returns a stream's preamble without consuming it, or undefined if there is none. */
export async function peekPreamble(content: ChunkReader): Promise<Uint8Array | undefined> {
  const length = lengthOf(await content.peek(PREFIX_BYTES));
  if (length === undefined) return undefined;
  const bytes = await content.peek(length);
  return bytes.length === length ? bytes : undefined;
}

/** Returns the readers of the content that starts with these bytes, if it has a valid preamble. */
export function readersAtStart(bytes: Uint8Array): readonly PeerId[] | undefined {
  const length = lengthOf(bytes);
  if (length === undefined) return undefined;
  try {
    return readPreamble(bytes.subarray(0, length)).readers.map(({ peer }) => peer);
  } catch (thrown) {
    if (isBadMessage(thrown)) return undefined;
    throw thrown;
  }
}

/** Returns the length of the preamble that starts with these bytes, or undefined if none does. */
function lengthOf(prefix: Uint8Array): number | undefined {
  if (prefix.length < PREFIX_BYTES || !equalBytes(prefix.subarray(0, MAGIC.length), MAGIC)) {
    return undefined;
  }
  const list = new DataView(prefix.buffer, prefix.byteOffset).getUint32(MAGIC.length);
  return list > LIST_BYTES ? undefined : PREFIX_BYTES + list + CHECK_BYTES;
}
