/**
 * Encodes and parses the structures that X.509 certificates and revocation lists share (RFC 5280
 * §4.1, §5.1): distinguished names, times, extensions and the algorithm identifier.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { toHex } from '../base/bytes.ts';
import { DerReader, der, derOid, oidText, TAG } from './der.ts';
import { sanitizeName } from './display-text.ts';

/** The AlgorithmIdentifier of Ed25519 (RFC 8410 §3). */
export const ED25519 = der(TAG.sequence, derOid('1.3.101.112'));

/** Short names of distinguished name attributes, keyed by OID (RFC 4514 §3). */
export const ATTRIBUTES: ReadonlyMap<string, string> = new Map([
  ['2.5.4.3', 'CN'],
  ['2.5.4.6', 'C'],
  ['2.5.4.7', 'L'],
  ['2.5.4.8', 'ST'],
  ['2.5.4.10', 'O'],
  ['2.5.4.11', 'OU'],
  ['2.5.4.5', 'serialNumber'],
  ['0.9.2342.19200300.100.1.25', 'DC'],
  ['1.2.840.113549.1.9.1', 'emailAddress'],
]);

/** One attribute of a distinguished name, such as `['CN', 'Lab CA']`. */
export type Attribute = readonly [type: string, value: string];

const BMP_STRING = 0x1e;
const LATIN_TAGS: ReadonlySet<number> = new Set([0x14, TAG.printableString, TAG.ia5String]);

/** Decodes the ASN.1 string types that certificates use. Any other value becomes `#` and hex. */
function stringText(tag: number, content: Uint8Array): string {
  const bytes = Buffer.from(content);
  if (tag === TAG.utf8String && isUtf8(bytes)) return bytes.toString();
  if (LATIN_TAGS.has(tag)) return bytes.toString('latin1');
  if (tag === BMP_STRING && bytes.length % 2 === 0) return bytes.swap16().toString('utf16le');
  return `#${toHex(bytes)}`;
}

/** More attributes than a name has in practice. */
const MAX_ATTRIBUTES = 64;

/**
 * Parses a distinguished name.
 * @param encoded the name, including its tag.
 * @param sanitize applied to each value.
 * @returns undefined if the name is malformed or has too many attributes.
 */
export function readName(
  encoded: Uint8Array,
  sanitize = sanitizeName,
): readonly Attribute[] | undefined {
  const outer = new DerReader(encoded);
  const sets = new DerReader(outer.content(TAG.sequence));
  const found: Attribute[] = [];
  while (sets.remaining > 0 && found.length < MAX_ATTRIBUTES) {
    const pairs = new DerReader(sets.content(TAG.set));
    while (pairs.remaining > 0 && found.length < MAX_ATTRIBUTES) {
      const pair = new DerReader(pairs.content(TAG.sequence));
      const type = oidText(pair.content(TAG.oid));
      const value = pair.any();
      if (!pair.complete) return undefined;
      found.push([ATTRIBUTES.get(type) ?? type, sanitize(stringText(value.tag, value.content))]);
    }
    if (!pairs.complete) return undefined;
  }
  return sets.complete && outer.complete ? found : undefined;
}

/** Formats a name in the style of RFC 4514, but in encoded order: `O=Lab, CN=Lab CA`. */
export const nameText = (attributes: readonly Attribute[]): string =>
  sanitizeName(attributes.map(([type, value]) => `${type}=${value}`).join(', '));

/** Returns the common name, or the whole distinguished name if it has none. */
export const displayName = (attributes: readonly Attribute[]): string =>
  attributes.findLast(([type]) => type === 'CN')?.[1] ?? nameText(attributes);

/** Formats a serial number as openssl does, without the leading zero byte. */
export const serialText = (serial: Uint8Array): string =>
  toHex(serial.subarray(0, 32)).replace(/^00(?=.)/, '');

/** UTCTime's two-digit years cover 1950 to 2049 (RFC 5280 §4.1.2.5). */
const hasShortYear = (year: number): boolean => year >= 1950 && year < 2050;

/** @param ms Unix time in ms. Fractions of a second are dropped. */
export function encodeTime(ms: number): Uint8Array {
  const date = new Date(ms);
  const digits = date.toISOString().replaceAll(/\.\d+|[-:T]/g, '');
  return hasShortYear(date.getUTCFullYear())
    ? der(TAG.utcTime, Buffer.from(digits.slice(2)))
    : der(TAG.generalizedTime, Buffer.from(digits));
}

const DIGITS = /^(\d{2}|\d{4})(\d{2})(\d{2})(\d{2})(\d{2})(\d{2})Z$/;

/** Reads the next value as Unix time in ms. Returns NaN if it is not a time. */
export function readTime(reader: DerReader): number {
  const { tag, content } = reader.any();
  const [, year = '', ...others] = DIGITS.exec(Buffer.from(content).toString('latin1')) ?? [];
  const [month = 0, day = 0, hour = 0, minute = 0, second = 0] = others.map(Number);
  const isShort = tag === TAG.utcTime && year.length === 2;
  if (!isShort && !(tag === TAG.generalizedTime && year.length === 4)) return Number.NaN;
  const century = isShort ? (Number(year) < 50 ? 2000 : 1900) : 0;
  // Date.UTC would read a year below 100 as 19xx.
  if (Number(year) + century < 100) return Number.NaN;
  return Date.UTC(Number(year) + century, month - 1, day, hour, minute, second);
}

export interface Extension {
  readonly id: string;
  readonly critical: boolean;
  readonly value: Uint8Array;
}

/** Encodes a SEQUENCE of extensions. */
export const encodeExtensions = (extensions: readonly Extension[]): Uint8Array =>
  der(
    TAG.sequence,
    ...extensions.map(({ id, critical, value }) =>
      der(
        TAG.sequence,
        derOid(id),
        ...(critical ? [der(TAG.boolean, Uint8Array.of(0xff))] : []),
        der(TAG.octetString, value),
      ),
    ),
  );

const MAX_EXTENSIONS = 64;

/** @returns undefined if the list is malformed or has a duplicate extension. */
export function readExtensions(encoded: Uint8Array): readonly Extension[] | undefined {
  const outer = new DerReader(encoded);
  const all = new DerReader(outer.content(TAG.sequence));
  const found: Extension[] = [];
  while (all.remaining > 0 && found.length < MAX_EXTENSIONS) {
    const one = new DerReader(all.content(TAG.sequence));
    const id = oidText(one.content(TAG.oid));
    const critical = one.nextTag === TAG.boolean && one.content(TAG.boolean)[0] === 0xff;
    const value = one.content(TAG.octetString);
    if (!one.complete || found.some((other) => other.id === id)) return undefined;
    found.push({ id, critical, value });
  }
  return all.complete && outer.complete ? found : undefined;
}

/** The signed part of a certificate. */
export interface Certificate {
  /** Big-endian, non-zero and at most 20 bytes. */
  readonly serial: Uint8Array;
  /** A DER-encoded name, including its tag, like `subject`. */
  readonly issuer: Uint8Array;
  readonly subject: Uint8Array;
  /** Unix time in ms, like `until`. Always a multiple of 1,000. */
  readonly from: number;
  readonly until: number;
  /** The subject's SubjectPublicKeyInfo, as `openssl pkey -pubout -outform DER` writes it. */
  readonly publicKey: Uint8Array;
  readonly extensions: readonly Extension[];
}

/** The signed part of a certificate revocation list. */
export interface RevocationList {
  /** A DER-encoded name, including its tag. */
  readonly issuer: Uint8Array;
  /** `thisUpdate`, as Unix time in ms. Always a multiple of 1,000. */
  readonly from: number;
  /** `nextUpdate`, in the same unit. */
  readonly until: number | undefined;
  /** The DER-encoded list of revoked certificates, or undefined if there are none. */
  readonly revoked: Uint8Array | undefined;
  readonly extensions: readonly Extension[];
}
