/**
 * The parts that certificates and revocation lists have in common (RFC 5280 §4.1, §5.1): names,
 * times, extensions and the algorithm.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { toHex } from '../../base/bytes.ts';
import { DerReader, der, derOid, oidText, TAG } from './der.ts';
import { name } from './words.ts';

/** Ed25519 as an algorithm (RFC 8410 §3). */
export const ED25519 = der(TAG.sequence, derOid('1.3.101.112'));

/** Names of the parts of a subject, with their object identifiers (RFC 4514 §3). */
const ATTRIBUTES: ReadonlyMap<string, string> = new Map([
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

/** One part of a subject, such as `['CN', 'Lab CA']`. */
export type Attribute = readonly [type: string, value: string];

const BMP_STRING = 0x1e;
const LATIN_TAGS: ReadonlySet<number> = new Set([0x14, TAG.printableString, TAG.ia5String]);

/** The kinds of text that certificates may have; anything else as `#` and hex. */
function stringText(tag: number, content: Uint8Array): string {
  const bytes = Buffer.from(content);
  if (tag === TAG.utf8String && isUtf8(bytes)) return bytes.toString();
  if (LATIN_TAGS.has(tag)) return bytes.toString('latin1');
  if (tag === BMP_STRING && bytes.length % 2 === 0) return bytes.swap16().toString('utf16le');
  return `#${toHex(bytes)}`;
}

/** More parts than a name has in practice. */
const MAX_ATTRIBUTES = 64;

/**
 * @param encoded a name with its tag.
 * @param sanitize applied to each value.
 * @returns undefined if it is no name, or has too many parts.
 */
export function readName(encoded: Uint8Array, sanitize = name): readonly Attribute[] | undefined {
  const outer = new DerReader(encoded);
  const sets = new DerReader(outer.content(TAG.sequence));
  const found: Attribute[] = [];
  while (sets.left > 0 && found.length < MAX_ATTRIBUTES) {
    const pairs = new DerReader(sets.content(TAG.set));
    while (pairs.left > 0 && found.length < MAX_ATTRIBUTES) {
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

/** As RFC 4514 writes it, in the order in which it stands: `O=Lab, CN=Lab CA`. */
export const nameText = (attributes: readonly Attribute[]): string =>
  name(attributes.map(([type, value]) => `${type}=${value}`).join(', '));

/** What people call it: its common name, else all of it. */
export const callName = (attributes: readonly Attribute[]): string =>
  attributes.findLast(([type]) => type === 'CN')?.[1] ?? nameText(attributes);

/** The number of a certificate as openssl prints it, without the zero in front. */
export const serialText = (serial: Uint8Array): string =>
  toHex(serial.subarray(0, 32)).replace(/^00(?=.)/, '');

/** Two digits of a year stand for 1950 to 2049 (RFC 5280 §4.1.2.5). */
const hasShortYear = (year: number): boolean => year >= 1950 && year < 2050;

/** @param ms since 1970; fractions of a second are left out. */
export function encodeTime(ms: number): Uint8Array {
  const date = new Date(ms);
  const digits = date.toISOString().replaceAll(/\.\d+|[-:T]/g, '');
  return hasShortYear(date.getUTCFullYear())
    ? der(TAG.utcTime, Buffer.from(digits.slice(2)))
    : der(TAG.generalizedTime, Buffer.from(digits));
}

const DIGITS = /^(\d{2}|\d{4})(\d{2})(\d{2})(\d{2})(\d{2})(\d{2})Z$/;

/** The next value as ms since 1970; NaN if it is no time. */
export function readTime(reader: DerReader): number {
  const { tag, content } = reader.any();
  const [, year = '', ...others] = DIGITS.exec(Buffer.from(content).toString('latin1')) ?? [];
  const [month = 0, day = 0, hour = 0, minute = 0, second = 0] = others.map(Number);
  const isShort = tag === TAG.utcTime && year.length === 2;
  if (!isShort && !(tag === TAG.generalizedTime && year.length === 4)) return Number.NaN;
  const century = isShort ? (Number(year) < 50 ? 2000 : 1900) : 0;
  // Date.UTC takes years below 100 for those of the last century.
  if (Number(year) + century < 100) return Number.NaN;
  return Date.UTC(Number(year) + century, month - 1, day, hour, minute, second);
}

/** What a certificate or a revocation list says besides its fixed fields. */
export interface Extension {
  readonly id: string;
  readonly critical: boolean;
  readonly value: Uint8Array;
}

/** A list of extensions with its tag. */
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

/** @returns undefined for a malformed list, or one that has an extension twice. */
export function readExtensions(encoded: Uint8Array): readonly Extension[] | undefined {
  const outer = new DerReader(encoded);
  const all = new DerReader(outer.content(TAG.sequence));
  const found: Extension[] = [];
  while (all.left > 0 && found.length < MAX_EXTENSIONS) {
    const one = new DerReader(all.content(TAG.sequence));
    const id = oidText(one.content(TAG.oid));
    const critical = one.next === TAG.boolean && one.content(TAG.boolean)[0] === 0xff;
    const value = one.content(TAG.octetString);
    if (!one.complete || found.some((other) => other.id === id)) return undefined;
    found.push({ id, critical, value });
  }
  return all.complete && outer.complete ? found : undefined;
}
