/**
 * Writes version 4 OpenPGP signatures and public keys (RFC 9580, compatible with RFC 4880), using
 * Ed25519 and SHA-512.
 *
 * The fingerprint of a version 4 key depends on its creation date. All our keys use one fixed date,
 * so that every host computes the same fingerprint without storing anything.
 * @module
 */
import { createHash } from 'node:crypto';
import { utf8Bytes } from '../../base/bytes.ts';
import {
  encodeOpenPgpHashed,
  encodeOpenPgpKey,
  encodeOpenPgpPreimage,
  encodeOpenPgpUserId,
  hashedKey,
  KEY_FLAGS,
  OPENPGP_TYPE,
  type OpenPgpSignature,
} from '../openpgp.ts';
import { PACKET, SUBPACKET } from '../openpgp-numbers.ts';
import { armourChecksum, base64Lines } from './armour.ts';

/** Unix time in seconds. */
export const KEY_CREATED = Date.UTC(2025, 0, 1) / 1_000;
const LINE_WIDTH = 64;

const uint = (value: number, bytes: 2 | 4): Buffer => {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
};

/**
 * Computes a key's fingerprint (RFC 9580 §5.5.4.2).
 * @param key the body of the key packet.
 */
export const fingerprintOf = (key: Uint8Array): Uint8Array =>
  createHash('sha1').update(hashedKey(key)).digest();

const subpacket = (type: number, body: Uint8Array): Uint8Array =>
  Buffer.concat([Uint8Array.of(body.length + 1, type), body]);

/**
 * Builds the issuer and creation time subpackets.
 * @param key the body of the key packet.
 */
const issuerSubpackets = (key: Uint8Array, created: number): readonly Uint8Array[] => [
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

/** Encodes a multiprecision integer: its bit length, then its bytes (RFC 9580 §3.2). */
function encodeMpi(bytes: Uint8Array): Uint8Array {
  const from = bytes.findIndex((byte) => byte !== 0);
  const rest = from < 0 ? new Uint8Array() : bytes.subarray(from);
  const bits = rest.length * 8 - Math.clz32(rest[0] ?? 0) + 24;
  return Buffer.concat([uint(rest.length === 0 ? 0 : bits, 2), rest]);
}

/** Parameters of a signature over a document. */
export interface DocumentOptions {
  /** Whether to make a text signature, which ignores the style of line endings. */
  readonly isText: boolean;
  /** Unix time in seconds. */
  readonly created: number;
}

/** Returns the hashed fields of a document signature. */
export function documentSignature(
  publicKey: Uint8Array,
  document: DocumentOptions,
): OpenPgpSignature {
  const subpackets = issuerSubpackets(encodeOpenPgpKey(publicKey, KEY_CREATED), document.created);
  const type = document.isText ? OPENPGP_TYPE.text : OPENPGP_TYPE.binary;
  return { type, subpackets: Buffer.concat(subpackets) };
}

/** Returns the bytes to hash after the document. The resulting digest is the message to sign. */
export const trailerOf = (signature: OpenPgpSignature): Uint8Array =>
  encodeOpenPgpPreimage(new Uint8Array(), signature);

/** @param digest the digest that was signed. */
function signaturePacket(
  publicKey: Uint8Array,
  parts: OpenPgpSignature,
  digest: Uint8Array,
  signature: Uint8Array,
): Uint8Array {
  const keyId = fingerprintOf(encodeOpenPgpKey(publicKey, KEY_CREATED)).subarray(-8);
  // Tools from before 2017 find the key by this subpacket.
  const unhashed = subpacket(SUBPACKET.keyId, keyId);
  return packet(
    PACKET.signature,
    Buffer.concat([
      encodeOpenPgpHashed(parts),
      uint(unhashed.length, 2),
      unhashed,
      digest.subarray(0, 2),
      encodeMpi(signature.subarray(0, 32)),
      encodeMpi(signature.subarray(32)),
    ]),
  );
}

/** The checksum is optional, but some tools from before 2024 reject files without it. */
const armoured = (label: string, bytes: Uint8Array, comment?: string): string =>
  `-----BEGIN PGP ${label}-----\n${comment === undefined ? '' : `Comment: ${comment}\n`}\n` +
  `${base64Lines(bytes, LINE_WIDTH)}=${armourChecksum(bytes)}\n-----END PGP ${label}-----\n`;

/**
 * Builds the file that `gpg --verify` reads.
 * @param digest the signed digest of the document followed by {@link trailerOf}.
 */
export const openPgpText = (
  publicKey: Uint8Array,
  parts: OpenPgpSignature,
  digest: Uint8Array,
  signature: Uint8Array,
  comment?: string,
): string => armoured('SIGNATURE', signaturePacket(publicKey, parts, digest, signature), comment);

/**
 * Builds a key's user id, `name <name@cluster>`. Key and cluster names may contain characters that
 * are invalid in an email address, so only the display name is kept verbatim.
 */
export function userIdOf(name: string, cluster: string): string {
  const local = name.replace(/\.(?=\.|$)/g, '-');
  const domain = cluster.replaceAll('_', '-').slice(0, 63).replace(/-+$/, '');
  return `${name} <${local}@${domain}>`;
}

/** An OpenPGP public key that still needs the self-signature on its user id. */
export interface UnsignedKey {
  /**
   * The bytes whose SHA-512 must be signed. They are sent to the hosts that hold the key's shares,
   * so that those hosts can check what they sign.
   */
  readonly preimage: Uint8Array;
  /** Builds the file that `gpg --import` reads. */
  readonly text: (signature: Uint8Array) => string;
}

/**
 * Prepares the OpenPGP public key of an Ed25519 key. The Ed25519 key must then make the
 * self-signature.
 */
export function openPgpKey(publicKey: Uint8Array, userId: string): UnsignedKey {
  const key = encodeOpenPgpKey(publicKey, KEY_CREATED);
  const subpackets = [
    ...issuerSubpackets(key, KEY_CREATED),
    subpacket(SUBPACKET.keyFlags, Uint8Array.of(KEY_FLAGS)),
  ];
  const parts = { type: OPENPGP_TYPE.userId, subpackets: Buffer.concat(subpackets) };
  const preimage = encodeOpenPgpPreimage(encodeOpenPgpUserId(key, userId), parts);
  const text = (signature: Uint8Array): string => {
    const digest = createHash('sha512').update(preimage).digest();
    const packets = [
      packet(PACKET.publicKey, key),
      packet(PACKET.userId, utf8Bytes(userId)),
      signaturePacket(publicKey, parts, digest, signature),
    ];
    return armoured('PUBLIC KEY BLOCK', Buffer.concat(packets));
  };
  return { preimage, text };
}
