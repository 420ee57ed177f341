/**
 * Parses OpenPGP packets (RFC 9580 §4.2) and version 4 signatures (§5.2.3).
 *
 * OpenPGP.js 6.3 is not used: its LGPL would add obligations to the bundled program, and it has
 * 1.2 MB of code. test/formats/files/differential.test.ts compares our verdicts with sqv and gpgv.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { ED25519_LEGACY, HASHES, SUBPACKET } from '../openpgp-numbers.ts';
import { verifyEd25519 } from './plain-check.ts';

export interface Packet {
  readonly tag: number;
  readonly body: Buffer;
}

/**
 * Splits bytes into packets.
 * @returns undefined if any packet is malformed or truncated.
 */
export function parsePackets(bytes: Uint8Array): readonly Packet[] | undefined {
  const all = Buffer.from(bytes);
  const found: Packet[] = [];
  for (let at = 0; at < all.length;) {
    const head = headerAt(all, at);
    if (head === undefined || head.from + head.length > all.length) return undefined;
    found.push({ tag: head.tag, body: all.subarray(head.from, head.from + head.length) });
    at = head.from + head.length;
  }
  return found;
}

function headerAt(all: Buffer, at: number) {
  const first = all[at] ?? 0;
  if ((first & 0x80) === 0) return undefined;
  if ((first & 0x40) !== 0) {
    // A first length byte of 224 to 254 marks a partial length, which keys and signatures never
    // use.
    const size = sizeAt(all, at + 1, 224);
    return size && { tag: first & 0x3f, ...size };
  }
  const bytes = [1, 2, 4][first & 3];
  if (bytes === undefined || at + 1 + bytes > all.length) return undefined;
  const length = all.readUIntBE(at + 1, bytes);
  return { tag: (first >> 2) & 0x0f, length, from: at + 1 + bytes };
}

/** Reads a length of one, two or five bytes. Two-byte lengths start with a byte below `limit`. */
function sizeAt(
  all: Buffer,
  at: number,
  limit: number,
): { length: number; from: number } | undefined {
  const [first = 0, second = 0] = all.subarray(at, at + 2);
  if (first < 192) return { length: first, from: at + 1 };
  if (first < limit) return { length: ((first - 192) << 8) + second + 192, from: at + 2 };
  if (first !== 255 || at + 5 > all.length) return undefined;
  return { length: all.readUInt32BE(at + 1), from: at + 5 };
}

/** Parses exactly `count` multiprecision integers (MPIs, §3.2). */
function parseMpis(bytes: Buffer, count: number): readonly Buffer[] | undefined {
  const found: Buffer[] = [];
  let at = 0;
  while (at + 2 <= bytes.length && found.length < count) {
    const end = at + 2 + Math.ceil(bytes.readUInt16BE(at) / 8);
    found.push(bytes.subarray(at + 2, end));
    at = end;
  }
  return at === bytes.length && found.length === count ? found : undefined;
}

/** A version 4 signature. */
export interface ParsedSignature {
  readonly type: number;
  readonly algorithm: number;
  /** The hash's name in node:crypto, or undefined if it is unknown. */
  readonly hash: string | undefined;
  /** The start of the packet, which is hashed after the signed data. */
  readonly hashed: Buffer;
  /** The hashed subpackets, by type. */
  readonly signed: ReadonlyMap<number, Buffer>;
  readonly unsigned: ReadonlyMap<number, Buffer>;
  /** Why the signature must not be trusted even if it verifies, such as `uses the hash sha1`. */
  readonly flaw: string | undefined;
  /** The first two bytes of the digest. */
  readonly digestPrefix: Buffer;
  readonly mpis: Buffer;
}

/** Hashes that we accept for revocations only. */
const OTHER_HASHES: ReadonlyMap<number, string> = new Map([
  [1, 'md5'],
  [2, 'sha1'],
  [3, 'ripemd160'],
  [12, 'sha3-256'],
  [14, 'sha3-512'],
]);

/** The subpacket types that both GnuPG and Sequoia accept with the critical bit. */
const MAY_BE_CRITICAL: ReadonlySet<number> = new Set([
  2, 3, 4, 5, 6, 7, 9, 11, 12, 16, 21, 22, 24, 25, 26, 27, 29, 30, 32, 33,
]);

/**
 * Subpackets that affect validity and must not have conflicting duplicates: GnuPG would read the
 * first and Sequoia the last.
 */
const SINGLE: ReadonlySet<number> = new Set([
  SUBPACKET.created,
  SUBPACKET.expires,
  SUBPACKET.keyExpires,
  SUBPACKET.keyFlags,
]);

const TIMES: ReadonlySet<number> = new Set([
  SUBPACKET.created,
  SUBPACKET.expires,
  SUBPACKET.keyExpires,
]);

/** GnuPG rejects a larger subpacket area. */
const MAX_AREA_BYTES = 10_000;

/** @returns undefined if the area is malformed. */
function parseSubpackets(area: Buffer) {
  const found = new Map<number, Buffer>();
  let flaw =
    area.length > MAX_AREA_BYTES ? `has too much subpacket data (${area.length} bytes)` : undefined;
  for (let at = 0; at < area.length;) {
    const size = sizeAt(area, at, 255);
    if (size === undefined || size.length === 0 || size.from + size.length > area.length) {
      return undefined;
    }
    at = size.from + size.length;
    const first = area[size.from] ?? 0;
    const type = first & 0x7f;
    const body = area.subarray(size.from + 1, at);
    if (TIMES.has(type) && body.length !== 4) return undefined;
    if (first >= 0x80 && !MAY_BE_CRITICAL.has(type)) {
      flaw = `has an unsupported critical subpacket of type ${type}`;
    }
    if (SINGLE.has(type) && found.get(type)?.equals(body) === false) {
      flaw = `has conflicting subpackets of type ${type}`;
    }
    found.set(type, body);
  }
  return { found, flaw };
}

/** @returns undefined if the signature is malformed or not version 4. */
export function parseSignature(body: Buffer): ParsedSignature | undefined {
  const [version, type = 0, algorithm = 0, hashId = 0] = body;
  if (version !== 4 || body.length < 12) return undefined;
  const middle = 6 + body.readUInt16BE(4);
  if (middle + 2 > body.length) return undefined;
  const end = middle + 2 + body.readUInt16BE(middle);
  const signed = parseSubpackets(body.subarray(6, middle));
  const unsigned = parseSubpackets(body.subarray(middle + 2, end));
  if (end + 2 > body.length || signed === undefined || unsigned === undefined) return undefined;
  const hash = HASHES.get(hashId) ?? OTHER_HASHES.get(hashId);
  return {
    type,
    algorithm,
    hash,
    hashed: body.subarray(0, middle),
    signed: signed.found,
    unsigned: unsigned.found,
    flaw: HASHES.has(hashId)
      ? (signed.flaw ?? unsigned.flaw)
      : `uses unsupported hash algorithm ${hash ?? hashId}`,
    digestPrefix: body.subarray(end, end + 2),
    mpis: body.subarray(end + 2),
  };
}

/** Whether `signature` is an Ed25519 signature of `digest` by this key. */
export function isSignedBy(
  publicKey: Uint8Array,
  signature: ParsedSignature,
  digest: Uint8Array,
): boolean {
  const { algorithm, digestPrefix: start } = signature;
  if (algorithm !== ED25519_LEGACY || !start.equals(digest.subarray(0, 2))) return false;
  const numbers = parseMpis(signature.mpis, 2);
  if (numbers === undefined || numbers.some(({ length }) => length > 32)) return false;
  // R and S are stored without their leading zeros.
  const padded = numbers.flatMap((part) => [Buffer.alloc(32 - part.length), part]);
  return verifyEd25519(publicKey, digest, Buffer.concat(padded));
}

/** Looks in both subpacket areas. Use it only for hints and self-authenticating subpackets. */
export const subpacketOf = ({ signed, unsigned }: ParsedSignature, type: number) =>
  signed.get(type) ?? unsigned.get(type);

/** Whether the signature names this key as its issuer. Undefined if it names no issuer. */
export function namesIssuer(signature: ParsedSignature, fingerprint: Uint8Array) {
  const issuer = subpacketOf(signature, SUBPACKET.issuer);
  if (issuer !== undefined) return equalBytes(issuer.subarray(1), fingerprint);
  const keyId = subpacketOf(signature, SUBPACKET.keyId);
  return keyId && equalBytes(keyId, fingerprint.subarray(-8));
}

/** Returns a time or duration from the hashed subpackets, in seconds. */
export const secondsOf = ({ signed }: ParsedSignature, type: number): number | undefined =>
  signed.get(type)?.readUInt32BE();

export const createdAt = (signature: ParsedSignature): number =>
  secondsOf(signature, SUBPACKET.created) ?? 0;

/** Returns the end of a validity period. A missing or zero period never ends. */
export const endOf = (from: number, period: number | undefined): number =>
  period ? from + period : Number.POSITIVE_INFINITY;

export const expiresAt = (signature: ParsedSignature): number =>
  endOf(createdAt(signature), secondsOf(signature, SUBPACKET.expires));

export const timeText = (seconds: number): string => new Date(seconds * 1_000).toISOString();

const ALGORITHMS: ReadonlyMap<number, string> = new Map([
  [1, 'RSA'],
  [3, 'RSA'],
  [17, 'DSA'],
  [19, 'ECDSA'],
  [22, 'EdDSA on a curve other than Ed25519'],
  [27, 'Ed25519 (RFC 9580 encoding)'],
  [28, 'Ed448'],
]);

/** Returns a display name for a public-key algorithm that bzzz does not support. */
export const algorithmName = (id: number): string =>
  ALGORITHMS.get(id) ?? `OpenPGP algorithm ${id}`;
