/**
 * Encodes and parses the input of version 4 OpenPGP signatures (RFC 9580 §5.2.4) with Ed25519 and
 * SHA-512. The signed message is only a digest, so the requester must also send its preimage: the
 * content, the hashed fields of the signature packet, and a trailer.
 * @module
 */

import { createHash } from 'node:crypto';
import { equalBytes } from '../base/bytes.ts';
import { counted } from '../base/counted.ts';
import { SshReader, SshWriter } from '../base/ssh-wire.ts';
import { quote, sanitizeName, timeField } from './display-text.ts';
import { firstLine } from './first-line.ts';
import { ED25519_LEGACY, PREFERENCES, SUBPACKET } from './openpgp-numbers.ts';
import type { MessageInput, ParsedMessage } from './types.ts';

const VERSION = 4;
const SHA_512 = 10;
/** The trailer consists of the version, this byte, and the 4-byte length of the hashed fields. */
const TRAILER_MARK = 0xff;
const TRAILER_BYTES = 6;

/** Signature types (RFC 9580 §5.2.1). */
export const OPENPGP_TYPE = { binary: 0x00, text: 0x01, userId: 0x13 } as const;
const USER_ID_TYPES: ReadonlySet<number> = new Set([0x10, 0x11, 0x12, 0x13]);

/** The variable hashed fields of a signature packet. */
export interface OpenPgpSignature {
  readonly type: number;
  /** The hashed subpackets, each with its length and type. */
  readonly subpackets: Uint8Array;
}

/** Encodes the hashed part of a signature packet, from its version to its hashed subpackets. */
export const encodeOpenPgpHashed = ({ type, subpackets }: OpenPgpSignature): Uint8Array =>
  new Uint8Array(
    Buffer.concat([
      Uint8Array.of(VERSION, type, ED25519_LEGACY, SHA_512),
      Uint8Array.of(subpackets.length >> 8, subpackets.length & 0xff),
      subpackets,
    ]),
  );

/**
 * Encodes the bytes that are hashed after the content.
 * @param hashed the result of {@link encodeOpenPgpHashed}.
 */
export const encodeOpenPgpTrailer = (hashed: Uint8Array): Uint8Array =>
  new SshWriter().raw(hashed).u8(VERSION).u8(TRAILER_MARK).u32(hashed.length).bytes();

/**
 * Encodes the preimage, which is sent to the hosts that sign. The message to sign is its SHA-512.
 * @param content a file, a text with CR LF line endings, or the result of
 * {@link encodeOpenPgpUserId}.
 */
export const encodeOpenPgpPreimage = (
  content: Uint8Array,
  signature: OpenPgpSignature,
): Uint8Array =>
  new SshWriter()
    .raw(content)
    .raw(encodeOpenPgpTrailer(encodeOpenPgpHashed(signature)))
    .bytes();

/** The length-prefixed OID of Ed25519 (RFC 9580 §9.2). */
const CURVE = Buffer.from('092b06010401da470f01', 'hex');

/**
 * Encodes the body of an Ed25519 public key packet.
 * @param created Unix time in seconds.
 */
export const encodeOpenPgpKey = (publicKey: Uint8Array, created: number): Uint8Array =>
  new SshWriter()
    .u8(VERSION)
    .u32(created)
    .u8(ED25519_LEGACY)
    .raw(CURVE)
    .raw(Uint8Array.of(0x01, 0x07, 0x40)) // 263 bits: a prefix of 7 bits, and the key
    .raw(publicKey)
    .bytes();

/**
 * Encodes a key for hashing (RFC 9580 §5.2.4).
 * @param key the body of the key packet.
 */
export const hashedKey = (key: Uint8Array): Uint8Array =>
  new SshWriter()
    .raw(Uint8Array.of(0x99, key.length >> 8, key.length & 0xff))
    .raw(key)
    .bytes();

/** Encodes a user id for hashing. */
export const hashedUserId = (userId: Uint8Array | string): Uint8Array =>
  new SshWriter().u8(0xb4).string(userId).bytes();

/** Encodes the content of a user id certification: the key, then the user id. */
export const encodeOpenPgpUserId = (key: Uint8Array, userId: string): Uint8Array =>
  new SshWriter().raw(hashedKey(key)).raw(hashedUserId(userId)).bytes();

interface Decoded extends OpenPgpSignature {
  readonly content: Uint8Array;
}

/** Parses a preimage. Returns undefined unless re-encoding the result yields the same bytes. */
export function decode(preimage: Uint8Array): Decoded | undefined {
  const end = preimage.length - TRAILER_BYTES;
  if (end < 0) return undefined;
  const trailer = new SshReader(preimage.subarray(end + 2));
  const start = end - trailer.u32();
  if (start < 0) return undefined;
  const hashed = preimage.subarray(start, end);
  const content = preimage.subarray(0, start);
  const signature = { type: hashed[1] ?? 0, subpackets: hashed.subarray(6), content };
  return equalBytes(encodeOpenPgpPreimage(content, signature), preimage) ? signature : undefined;
}

/** The type of a subpacket without its critical bit, and its body. */
type Subpacket = readonly [type: number, body: Uint8Array];

/** More than any known tool writes. */
const MAX_SUBPACKETS = 64;

/**
 * Splits a subpacket area (RFC 9580 §5.2.3.7).
 * @returns an empty list if it is malformed.
 */
function readSubpackets(area: Uint8Array): readonly Subpacket[] {
  const reader = new SshReader(area);
  const found: Subpacket[] = [];
  while (reader.remaining > 0 && found.length < MAX_SUBPACKETS) {
    let size = reader.u8();
    if (size === 255) size = reader.u32();
    else if (size >= 192) size = (size - 192) * 256 + reader.u8() + 192;
    const subpacket = reader.raw(size);
    const [type] = subpacket;
    if (type === undefined) return [];
    found.push([type & 0x7f, subpacket.subarray(1)]);
  }
  return reader.complete ? found : [];
}

const bodiesOf = (subpackets: readonly Subpacket[], wanted: number): readonly Uint8Array[] =>
  subpackets.flatMap(([type, body]) => (type === wanted ? [body] : []));

/** Key flags for certifying, which the self-signature needs, and signing (RFC 9580 §5.2.3.29). */
export const KEY_FLAGS = 0x03;

/**
 * The subpackets that `bzzz key export` puts in a self-signature, plus preferences, which are
 * harmless.
 */
const PLAIN_SUBPACKETS: ReadonlySet<number> = new Set([
  SUBPACKET.created,
  SUBPACKET.issuer,
  SUBPACKET.keyId,
  SUBPACKET.keyFlags,
  ...PREFERENCES,
]);

/**
 * Whether a self-signature gives the key the same properties as `bzzz key export` does. The newest
 * self-signature sets a key's properties. A self-signature with other content could therefore make
 * the key expire, stop it from signing, or appoint another key as a revoker.
 * @param key the body of the key packet.
 */
function isPlain(subpackets: readonly Subpacket[], key: Uint8Array): boolean {
  const isOnly = (type: number, value: Uint8Array): boolean => {
    const bodies = bodiesOf(subpackets, type);
    return bodies.length > 0 && bodies.every((body) => equalBytes(body, value));
  };
  return (
    subpackets.every(([type]) => PLAIN_SUBPACKETS.has(type)) &&
    isOnly(SUBPACKET.keyFlags, Uint8Array.of(KEY_FLAGS)) &&
    isOnly(SUBPACKET.created, key.subarray(1, 5))
  );
}

interface UserId {
  readonly userId: string;
  readonly own: boolean;
  /** Body of the packet of the key that is being certified. */
  readonly key: Uint8Array;
}

/** Parses a user id certification. `own` is true if the certified key is the signing key. */
function readUserId(content: Uint8Array, groupKey: Uint8Array): UserId | undefined {
  const reader = new SshReader(content);
  reader.u8();
  const key = reader.raw(reader.u8() * 256 + reader.u8());
  reader.u8();
  const userId = reader.text();
  if (!reader.complete || !equalBytes(encodeOpenPgpUserId(key, userId), content)) return undefined;
  const created = new SshReader(key.subarray(1)).u32();
  return {
    userId: sanitizeName(userId),
    key,
    own: equalBytes(key, encodeOpenPgpKey(groupKey, created)),
  };
}

/** Summarizes what the signature covers. */
function describe(
  { type, content }: Decoded,
  subpackets: readonly Subpacket[],
  groupKey: Uint8Array,
): Pick<ParsedMessage, 'text' | 'fields'> {
  if (type === OPENPGP_TYPE.binary || type === OPENPGP_TYPE.text) {
    const kind = type === OPENPGP_TYPE.text ? 'text' : 'file';
    const line = firstLine(content, 100);
    const preview = line === undefined ? counted(content.length, 'byte') : quote(line, 100);
    return { text: `of ${kind}: ${preview}`, fields: { kind, size: content.length } };
  }
  const id = USER_ID_TYPES.has(type) ? readUserId(content, groupKey) : undefined;
  if (id === undefined) {
    return { text: `of type 0x${type.toString(16)}`, fields: { kind: 'other', type } };
  }
  const plain = isPlain(subpackets, id.key);
  const keyNote = id.own ? 'for this key' : 'for another key';
  const warning = id.own && !plain ? ', changing the key properties' : '';
  return {
    text: `of user ID ${quote(id.userId, 100)} ${keyNote}${warning}`,
    fields: { kind: id.own ? 'own-user-id' : 'user-id', userId: id.userId, plain },
  };
}

/**
 * Parses an OpenPGP signing request. Returns undefined without a preimage that matches the digest.
 */
export function parseOpenPgp({
  message,
  preimage,
  groupKey,
}: MessageInput): ParsedMessage | undefined {
  const signature = preimage === undefined ? undefined : decode(preimage);
  if (preimage === undefined || signature === undefined) return undefined;
  if (!equalBytes(createHash('sha512').update(preimage).digest(), message)) return undefined;
  const subpackets = readSubpackets(signature.subpackets);
  const { text, fields } = describe(signature, subpackets, groupKey);
  const [time] = bodiesOf(subpackets, SUBPACKET.created);
  const created = timeField(time && new SshReader(time).u32() * 1_000);
  return { form: 'openpgp', text: `OpenPGP signature ${text}`, fields: { ...fields, created } };
}
