/**
 * Shows X.509 certificates, revocation lists (RFC 5280) and signing requests to the approving
 * operator, including every extension.
 * @module
 */
import { createHash } from 'node:crypto';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { quoted, quoteIfOdd } from '../../base/escape.ts';
import { context, DerReader, type DerValue, oidText, TAG } from '../../formats/der.ts';
import type { MessageInput, ParsedMessage } from '../../formats/types.ts';
import { decode as decodeCertificate, EXTENSION } from '../../formats/x509-cert.ts';
import { decode as decodeRevocationList } from '../../formats/x509-crl.ts';
import { publicKeyInfo } from '../../formats/x509-key.ts';
import { type Extension, readName, readTime } from '../../formats/x509-parts.ts';
import { decode as decodeRequest } from '../../formats/x509-request.ts';
import { KEY_USAGES } from '../../formats/x509-rights.ts';
import { type Detail, hexText, listRow, row, timeText } from './detail.ts';

const CONSTRUCTED = 0x20;
const MAX_DEPTH = 8;

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/** Parses consecutive DER values. Returns undefined if the bytes are malformed. */
function valuesOf(bytes: Uint8Array): readonly DerValue[] | undefined {
  const reader = new DerReader(bytes);
  const values: DerValue[] = [];
  while (reader.remaining > 0) values.push(reader.any());
  return reader.complete ? values : undefined;
}

/** Returns the elements of a SEQUENCE, or none if the bytes are not one. */
const elementsOf = (sequence: Uint8Array | undefined): readonly DerValue[] =>
  (sequence && valuesOf(new DerReader(sequence).content(TAG.sequence))) ?? [];

/** Formats arbitrary DER, such as `{1.3.6.1.5.5.7.48.1, [6] "http://ocsp.lab"}`. */
function derText(bytes: Uint8Array, depth = 0): string {
  const values = depth < MAX_DEPTH ? valuesOf(bytes) : undefined;
  if (values === undefined) return hexText(bytes);
  const texts = values.map(({ tag, content }) => {
    const label = tag >= context(0) ? `[${tag & 0x1f}] ` : '';
    if ((tag & CONSTRUCTED) !== 0) return `${label}{${derText(content, depth + 1)}}`;
    if (tag === TAG.oid && !oidText(content).startsWith('#')) return oidText(content);
    const isText = tag !== TAG.integer && /^[ -~]+$/.test(latin1(content));
    return label + (isText ? quoted(latin1(content)) : hexText(content));
  });
  return texts.join(', ');
}

const nameLines = (encoded: Uint8Array): readonly string[] =>
  (readName(encoded, (text) => text) ?? []).map(([type, text]) => `${type}=${quoteIfOdd(text)}`);

const TEXT_NAMES: ReadonlyMap<number, string> = new Map([
  [context(1), 'email'],
  [context(2), 'DNS'],
  [context(6), 'URI'],
]);

function altNameText({ tag, content, encoded }: DerValue): string {
  const kind = TEXT_NAMES.get(tag);
  if (kind !== undefined) return `${kind} ${quoteIfOdd(latin1(content))}`;
  if (tag === context(7) && content.length === 4) return `IP ${content.join('.')}`;
  if (tag === context(7) && content.length === 16) {
    return `IP ${toHex(content).match(/.{4}/g)?.join(':')}`;
  }
  return `other ${derText(encoded)}`;
}

function keyUsageText(value: Uint8Array): string {
  const reader = new DerReader(value);
  const bits = reader.content(TAG.bitString).subarray(1);
  const usages = KEY_USAGES.filter((_, i) => ((bits[i >> 3] ?? 0) & (0x80 >> (i & 7))) !== 0);
  return reader.complete && usages.length > 0 ? usages.join(', ') : derText(value);
}

const EXTENSION_NAMES: ReadonlyMap<string, string> = new Map([
  ...Object.entries(EXTENSION).map(([name, id]) => [id, name] as const),
  ['2.5.29.27', 'deltaCrlIndicator'],
  ['2.5.29.28', 'issuingDistributionPoint'],
  ['2.5.29.32', 'certificatePolicies'],
]);

function extensionText({ id, critical, value }: Extension): string {
  const name = `${EXTENSION_NAMES.get(id) ?? id}${critical ? ' (critical)' : ''}`;
  if (id === EXTENSION.subjectAltName) return `${name}: see alternative names`;
  return `${name}: ${id === EXTENSION.keyUsage ? keyUsageText(value) : derText(value)}`;
}

function certificateRows(
  input: MessageInput,
  { fields }: ParsedMessage,
): readonly Detail[] | undefined {
  const certificate = decodeCertificate(input);
  if (certificate === undefined) return undefined;
  const { subject, issuer, publicKey, serial, from, until, extensions } = certificate;
  const altNames = extensions.find(({ id }) => id === EXTENSION.subjectAltName)?.value;
  const fingerprint = createHash('sha256').update(publicKey).digest('hex');
  const keyNote = equalBytes(publicKey, publicKeyInfo(input)) ? ' (this key)' : '';
  const purposes = Array.isArray(fields.purposes) ? fields.purposes : [];
  return [
    listRow('subject', nameLines(subject)),
    listRow('alternative names', elementsOf(altNames).map(altNameText)),
    row('certified key', `SHA256:${fingerprint}${keyNote}`),
    row(
      'authority',
      fields.authority === 'none' ? 'no' : 'YES: this CA certificate can issue other certificates',
    ),
    listRow('purposes', purposes, '(not restricted)'),
    row('valid from', timeText(from)),
    row('valid until', timeText(until)),
    listRow('issuer', nameLines(issuer)),
    row('serial', toHex(serial)),
    listRow('extensions', extensions.map(extensionText)),
  ];
}

function revokedText({ content }: DerValue): string {
  const entry = new DerReader(content);
  const serial = toHex(entry.content(TAG.integer));
  const since = readTime(entry);
  const time = Number.isNaN(since) ? '(invalid time)' : timeText(since);
  const extensions = entry.remaining > 0 ? ` ${derText(entry.any().encoded)}` : '';
  return `serial ${serial} since ${time}${extensions}`;
}

function revocationListRows(input: MessageInput): readonly Detail[] | undefined {
  const list = decodeRevocationList(input);
  if (list === undefined) return undefined;
  return [
    listRow('issuer', nameLines(list.issuer)),
    row('this update', timeText(list.from)),
    row('next update', list.until === undefined ? '(none)' : timeText(list.until)),
    listRow('revoked', elementsOf(list.revoked).map(revokedText)),
    listRow('extensions', list.extensions.map(extensionText)),
  ];
}

function requestRows({ message }: MessageInput): readonly Detail[] | undefined {
  const request = decodeRequest(message);
  if (request === undefined) return undefined;
  const { subject, extensions } = request;
  const altNames = extensions.find(({ id }) => id === EXTENSION.subjectAltName)?.value;
  return [
    listRow('subject', nameLines(subject)),
    listRow('alternative names', elementsOf(altNames).map(altNameText)),
    listRow('requested extensions', extensions.map(extensionText)),
  ];
}

export function x509Details(
  input: MessageInput,
  parsed: ParsedMessage,
): readonly Detail[] | undefined {
  const rows = certificateRows(input, parsed) ?? revocationListRows(input) ?? requestRows(input);
  const { problem } = parsed.fields;
  return rows && [...rows, ...(typeof problem === 'string' ? [row('warning', problem)] : [])];
}
