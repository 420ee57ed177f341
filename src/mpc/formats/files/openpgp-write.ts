/**
 * Writes signatures and public keys of OpenPGP, version 4 (RFC 9580, and RFC 4880 for older tools),
 * with Ed25519 and SHA-512.
 *
 * A version 4 key has a date, and its fingerprint depends on it. Here all keys have the same date,
 * so that every host finds the same fingerprint without having to store anything.
 * @module
 */
import { createHash } from 'node:crypto';
import { utf8Bytes } from '../../../base/bytes.ts';
import {
  encodeOpenPgpHashed,
  encodeOpenPgpKey,
  encodeOpenPgpShown,
  encodeOpenPgpUserId,
  hashedKey,
  KEY_FLAGS,
  OPENPGP_TYPE,
  type OpenPgpSignature,
} from '../openpgp.ts';
import { PACKET, SUBPACKET } from '../openpgp-numbers.ts';
import { armourChecksum, base64Lines } from './armour.ts';

/** In seconds since 1970. */
export const KEY_CREATED = Date.UTC(2025, 0, 1) / 1_000;
const LINE = 64;

const uint = (value: number, bytes: 2 | 4): Buffer => {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
};

/** RFC 9580 §5.5.4.2. @param key body of its packet. */
export const fingerprintOf = (key: Uint8Array): Uint8Array =>
  createHash('sha1').update(hashedKey(key)).digest();

const subpacket = (type: number, body: Uint8Array): Uint8Array =>
  Buffer.concat([Uint8Array.of(body.length + 1, type), body]);

/** Says which key made a signature, and when. @param key body of its packet. */
const madeBy = (key: Uint8Array, created: number): readonly Uint8Array[] => [
  subpacket(SUBPACKET.issuer, Buffer.concat([Uint8Array.of(4), fingerprintOf(key)])),
  subpacket(SUBPACKET.created, uint(created, 4)),
];

function packet(tag: number, body: Uint8Array): Uint8Array {
  const { length } = body;
  const size =
    length < 192
      ? Uint8Array.of(length)
      : Uint8Array.of(192 + ((length - 192) >> 8), (length - 192) & 0xff);
  return Buffer.concat([Uint8Array.of(0xc0 | tag), size, body]);
}

/** A number without leading zeros, with its length in bits in front (RFC 9580 §3.2). */
function number(bytes: Uint8Array): Uint8Array {
  const from = bytes.findIndex((byte) => byte !== 0);
  const rest = from < 0 ? new Uint8Array() : bytes.subarray(from);
  const bits = rest.length * 8 - Math.clz32(rest[0] ?? 0) + 24;
  return Buffer.concat([uint(rest.length === 0 ? 0 : bits, 2), rest]);
}

/** What is to be signed for a document. */
export interface Document {
  /** Whether it is a text, whose line ends do not count. */
  readonly isText: boolean;
  /** In seconds since 1970. */
  readonly created: number;
}

/** The part of a signature that is known before it is made. */
export function documentSignature(publicKey: Uint8Array, document: Document): OpenPgpSignature {
  const subpackets = madeBy(encodeOpenPgpKey(publicKey, KEY_CREATED), document.created);
  const type = document.isText ? OPENPGP_TYPE.text : OPENPGP_TYPE.binary;
  return { type, subpackets: Buffer.concat(subpackets) };
}

/** What is hashed behind the document; with it, the hash is what has to be signed. */
export const trailerOf = (signature: OpenPgpSignature): Uint8Array =>
  encodeOpenPgpShown(new Uint8Array(), signature);

/** @param digest that was signed. */
function signaturePacket(
  publicKey: Uint8Array,
  parts: OpenPgpSignature,
  digest: Uint8Array,
  signature: Uint8Array,
): Uint8Array {
  const keyId = fingerprintOf(encodeOpenPgpKey(publicKey, KEY_CREATED)).subarray(-8);
  // Tools of before 2017 look for the key by this.
  const unhashed = subpacket(SUBPACKET.keyId, keyId);
  return packet(
    PACKET.signature,
    Buffer.concat([
      encodeOpenPgpHashed(parts),
      uint(unhashed.length, 2),
      unhashed,
      digest.subarray(0, 2),
      number(signature.subarray(0, 32)),
      number(signature.subarray(32)),
    ]),
  );
}

/** The checksum is optional, but some tools from before 2024 refuse files without it. */
const armoured = (label: string, bytes: Uint8Array, comment?: string): string =>
  `-----BEGIN PGP ${label}-----\n${comment === undefined ? '' : `Comment: ${comment}\n`}\n` +
  `${base64Lines(bytes, LINE)}=${armourChecksum(bytes)}\n-----END PGP ${label}-----\n`;

/**
 * The file that `gpg --verify` reads.
 * @param digest that was signed, of the document and {@link trailerOf}.
 */
export const openPgpText = (
  publicKey: Uint8Array,
  parts: OpenPgpSignature,
  digest: Uint8Array,
  signature: Uint8Array,
  comment?: string,
): string => armoured('SIGNATURE', signaturePacket(publicKey, parts, digest, signature), comment);

/**
 * The name on a key. Names of keys and clusters may have characters that addresses must not have;
 * the whole name stands in front.
 */
export function userIdOf(name: string, cluster: string): string {
  const local = name.replace(/\.(?=\.|$)/g, '-');
  const domain = cluster.replaceAll('_', '-').slice(0, 63).replace(/-+$/, '');
  return `${name} <${local}@${domain}>`;
}

/** A public key that lacks the signature under its user id. */
export interface UnsignedKey {
  /** What holders are shown. The SHA-512 of it has to be signed. */
  readonly shown: Uint8Array;
  /** The file that `gpg --import` reads. */
  readonly text: (signature: Uint8Array) => string;
}

/** Begins the public key of an Ed25519 key; the key itself has to sign the rest. */
export function openPgpKey(publicKey: Uint8Array, userId: string): UnsignedKey {
  const key = encodeOpenPgpKey(publicKey, KEY_CREATED);
  const subpackets = [
    ...madeBy(key, KEY_CREATED),
    subpacket(SUBPACKET.keyFlags, Uint8Array.of(KEY_FLAGS)),
  ];
  const parts = { type: OPENPGP_TYPE.userId, subpackets: Buffer.concat(subpackets) };
  const shown = encodeOpenPgpShown(encodeOpenPgpUserId(key, userId), parts);
  const text = (signature: Uint8Array): string => {
    const digest = createHash('sha512').update(shown).digest();
    const packets = [
      packet(PACKET.publicKey, key),
      packet(PACKET.userId, utf8Bytes(userId)),
      signaturePacket(publicKey, parts, digest, signature),
    ];
    return armoured('PUBLIC KEY BLOCK', Buffer.concat(packets));
  };
  return { shown, text };
}
