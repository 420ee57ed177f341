/**
 * Content that only some members can read, as it stands under its pin:
 *
 * ```
 * "bzzz/sealed/1\n"                                                          14 bytes
 * length of the list, big-endian                                              4
 * list: {at, readers: [{peer, box}]}                                          DAG-CBOR
 * check                                                                      32
 * header of the stream                                                       24
 * chunks of 65,536 bytes, encrypted, each 17 longer; the last may be shorter
 * ```
 *
 * What stands in front of the stream is the *preamble*. `at` is the series of the address that the
 * content was written for. Each `box` has the same 32 random bytes, the secret, for one reader.
 * keys.ts says what follows from them, and stream.ts what the chunks are.
 *
 * Whether a content is of this form, its type says, which stands in the signed version. The first
 * bytes alone say nothing, as anybody may store a file that begins like that.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import type { ChunkReader } from '../../base/chunk-reader.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';

const MAGIC = utf8Bytes('bzzz/sealed/1\n');
const BEGIN_BYTES = MAGIC.length + 4;
const CHECK_BYTES = 32;
/** The secret, and 48 bytes that sealing adds to it. */
const BOX_BYTES = 80;
const LIST_BYTES = 65_536;

/** The secret for one reader. */
export interface Box {
  readonly peer: PeerId;
  readonly box: Uint8Array;
}

export interface Preamble {
  /** Series of the address. */
  readonly at: string;
  readonly readers: readonly Box[];
  /** All that the check covers. */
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

/** The bytes that the check covers. */
export function encodeCovered(at: string, readers: readonly Box[]): Uint8Array {
  const list = encode({ at, readers });
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, list.length);
  return new Uint8Array(Buffer.concat([MAGIC, length, list]));
}

/** @throws BAD_MESSAGE, also if bytes follow it. */
export function readPreamble(bytes: Uint8Array): Preamble {
  const length = lengthOf(bytes.subarray(0, BEGIN_BYTES));
  if (length === undefined || length !== bytes.length) {
    throw new BzzzError('BAD_MESSAGE', 'this is not the beginning of encrypted content');
  }
  const end = length - CHECK_BYTES;
  const list = bytes.subarray(BEGIN_BYTES, end);
  return {
    ...decode('the list of readers', listSchema, list, LIST_BYTES),
    covered: bytes.subarray(0, end),
    check: bytes.subarray(end),
  };
}

/** The preamble of a stream, which stays in it. @returns undefined if the stream has none. */
export async function peekPreamble(content: ChunkReader): Promise<Uint8Array | undefined> {
  const length = lengthOf(await content.peek(BEGIN_BYTES));
  if (length === undefined) return undefined;
  const bytes = await content.peek(length);
  return bytes.length === length ? bytes : undefined;
}

/** Of the preamble that begins so. */
function lengthOf(begin: Uint8Array): number | undefined {
  if (begin.length < BEGIN_BYTES || !equalBytes(begin.subarray(0, MAGIC.length), MAGIC)) {
    return undefined;
  }
  const list = new DataView(begin.buffer, begin.byteOffset).getUint32(MAGIC.length);
  return list > LIST_BYTES ? undefined : BEGIN_BYTES + list + CHECK_BYTES;
}
