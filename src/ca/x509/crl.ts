/**
 * Encodes and reads the certificate revocation lists (CRLs) of a managed CA (RFC 5280 §5).
 * @module
 */
import { DerReader, der, derInteger, readSequence, TAG } from '../../formats/der.ts';
import { encodeRevocationList, readRevocationList } from '../../formats/x509-crl.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { signatureAlgorithm } from '../../formats/x509-key.ts';
import { encodeTime, readTime, serialText } from '../../formats/x509-parts.ts';
import { revocationListProblem } from '../../formats/x509-profile.ts';
import type { CaFormat, ListContent, Serial } from '../types.ts';
import { authorityKeyId, extensionOf } from './fields.ts';
import { isSameName } from './names.ts';
import { caKeyId, signerOf, type X509Key } from './templates.ts';

const DELTA_INDICATOR = '2.5.29.27';
const YEAR_10000 = Date.UTC(10_000, 0);

export const isX509Serial = (text: string): boolean => /^(?!00.)(?:[0-9a-f]{2}){1,20}$/.test(text);

/** Converts the content of an INTEGER. Returns undefined if it is negative or too long. */
export function readSerial(content: Uint8Array): Serial | undefined {
  const text = serialText(content);
  return (content[0] ?? 0) < 0x80 && isX509Serial(text) ? text : undefined;
}

const hexInteger = (hex: string): Uint8Array =>
  derInteger(Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex'));

export function crlMessage(
  key: X509Key,
  { number, from, until, entries }: ListContent,
): Uint8Array {
  const encoded = Array.from(entries, ([serial, date]) =>
    der(TAG.sequence, hexInteger(serial), encodeTime(date)),
  );
  const revoked = entries.size > 0 ? der(TAG.sequence, Buffer.concat(encoded)) : undefined;
  const extensions = [
    authorityKeyId(caKeyId(key)),
    { id: EXTENSION.crlNumber, critical: false, value: hexInteger(number.toString(16)) },
  ];
  const list = { issuer: key.ca.subject, from, until, revoked, extensions };
  return encodeRevocationList(list, signatureAlgorithm(signerOf(key)));
}

/** Reads a complete, direct list from any tool. The caller must have verified its signature. */
export function readCrl(key: X509Key, message: Uint8Array): ReturnType<CaFormat['verifyList']> {
  const list = readRevocationList(message);
  if (list === undefined || !isSameName(list.issuer, key.ca.subject)) return undefined;
  if (extensionOf(list, DELTA_INDICATOR) || revocationListProblem(list)) return undefined;
  const revoked = list.revoked ? readSequence(list.revoked, Infinity) : [];
  if (revoked === undefined) return undefined;
  const entries = new Map<Serial, number>();
  for (const { content } of revoked) {
    const fields = new DerReader(content);
    const serial = readSerial(fields.content(TAG.integer));
    // Every later list must be able to encode the date.
    const date = Math.max(0, readTime(fields));
    if (serial === undefined || !(date < YEAR_10000)) return undefined;
    entries.set(serial, Math.min(date, entries.get(serial) ?? date));
  }
  return { from: list.from, entries, message };
}
