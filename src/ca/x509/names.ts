/**
 * Parses the names in a certificate: the subject, which is a distinguished name, and the subject
 * alternative names (SANs), which TLS clients compare with the server that they connect to.
 * @module
 */

import { domainToASCII } from 'node:url';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { der, derOid, TAG } from '../../formats/der.ts';
import { isIpAddress, isValidAltName, NAME_TAGS } from '../../formats/x509-names.ts';
import { ATTRIBUTES, readName } from '../../formats/x509-parts.ts';

/** The upper bound of a common name or an organization (RFC 5280, appendix A.1). */
export const MAX_VALUE_LENGTH = 64;

/** The attributes that are not UTF8String, with the values that they can hold. */
const STRING_TYPES: Readonly<Record<string, readonly [tag: number, valid: RegExp]>> = {
  C: [TAG.printableString, /^[A-Z]{2}$/],
  serialNumber: [TAG.printableString, /^[A-Za-z\d '()+,./:=?-]+$/],
  DC: [TAG.ia5String, /^[\w-]+$/],
  emailAddress: [TAG.ia5String, /^[!-~]+@[!-~]+$/],
};

/**
 * Encodes a name such as `O=Lab,CN=Lab CA`, `/O=Lab/CN=Lab CA` or `Lab CA`, which is a common name.
 * The attributes keep their order. A backslash escapes the next character.
 * @throws BAD_USAGE.
 */
export function parseSubject(text: string): Uint8Array {
  const invalid = (why: string): BzzzError =>
    new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --subject`, {
      why,
      hint: 'specify a name such as "O=Lab,CN=Lab CA"',
    });
  // A separator counts only before an attribute, so that `O=Lab, Inc.` needs no escape.
  const parts = text.startsWith('/')
    ? text.slice(1).split(/(?<!\\)\/(?=\s*\w+\s*=|$)/)
    : (text.includes('=') ? text : `CN=${text}`).split(/(?<!\\),(?=\s*\w+\s*=|$)/);
  if (parts.length > 1 && parts.at(-1) === '') parts.pop();
  const sets = parts.map((part) => {
    const [, given = part, escaped = ''] = /^\s*(\w+)\s*=(.*)$/s.exec(part) ?? [];
    const known = [...ATTRIBUTES].find(([, name]) => name.toLowerCase() === given.toLowerCase());
    if (known === undefined) {
      throw invalid(`the supported attributes are ${[...ATTRIBUTES.values()].join(', ')}`);
    }
    const [id, type] = known;
    const value = escaped.trim().replaceAll(/\\(.)/gs, '$1');
    const [tag, valid] = STRING_TYPES[type] ?? [TAG.utf8String, /^\P{Cc}+$/u];
    if (!valid.test(value)) throw invalid(`${JSON.stringify(value)} is not valid for ${type}`);
    if ([...value].length > MAX_VALUE_LENGTH) {
      throw invalid(`${type} is longer than ${MAX_VALUE_LENGTH} characters`);
    }
    return der(TAG.set, der(TAG.sequence, derOid(id), der(tag, Buffer.from(value))));
  });
  return der(TAG.sequence, ...sets);
}

/**
 * Returns a distinguished name as verifiers compare it: regardless of string types, case and extra
 * spaces (RFC 5280 §7.1). Each attribute is one line, so a name starts with the names above it.
 */
export function comparableName(name: Uint8Array): string {
  // Normalizing combining marks takes quadratic time. Real attributes are far below this length.
  const prepare = (value: string): string =>
    (value.length > 256 ? value : value.normalize('NFKC'))
      .toLowerCase()
      .replaceAll(/\s+/g, ' ')
      .trim();
  const attributes = readName(name, prepare) ?? [['', Buffer.from(name).toString('hex')]];
  return attributes.map(([type, value]) => `${type}=${value}\n`).join('');
}

export const isSameName = (a: Uint8Array, b: Uint8Array): boolean =>
  equalBytes(a, b) || comparableName(a) === comparableName(b);

export const EMPTY_NAME = der(TAG.sequence);

/** Encodes a distinguished name that has only a common name. It does not validate the text. */
export const commonName = (text: string): Uint8Array =>
  der(
    TAG.sequence,
    der(TAG.set, der(TAG.sequence, derOid('2.5.4.3'), der(TAG.utf8String, Buffer.from(text)))),
  );

/** Returns the 4 bytes of an IPv4 address or the 16 of an IPv6 address. */
export function addressBytes(ip: string): Uint8Array {
  if (!ip.includes(':')) return Uint8Array.from(ip.split('.').map(Number));
  // `URL` normalizes the address: no dotted part, and at most one `::`.
  const [head = '', tail] = new URL(`http://[${ip}]`).hostname.slice(1, -1).split('::');
  const words = (part: string): string[] => (part === '' ? [] : part.split(':'));
  const [before, after] = [words(head), words(tail ?? '')];
  const zeros = Array<string>(8 - before.length - after.length).fill('0');
  const all = [...before, ...zeros, ...after].map((word) => word.padStart(4, '0'));
  return Buffer.from(all.join(''), 'hex');
}

/** Encodes a DNS name or an IP address as an alternative name. It does not validate the text. */
export const hostAltName = (host: string): Uint8Array =>
  isIpAddress(host) ? der(NAME_TAGS.ip, addressBytes(host)) : der(NAME_TAGS.dns, Buffer.from(host));

type NameKind = keyof typeof NAME_TAGS;

function kindOf(text: string): NameKind {
  if (isIpAddress(text.replace(/%.*/, ''))) return 'ip';
  return text.includes('://') ? 'uri' : text.includes('@') ? 'email' : 'dns';
}

/**
 * Encodes an alternative name. A prefix such as `DNS:` or `IP:`, as in OpenSSL, is optional.
 * @returns undefined if the name is invalid.
 */
export function encodeAltName(text: string): Uint8Array | undefined {
  const [, prefix, value = ''] = /^(?:(dns|ip|email|uri):)?(.*)$/is.exec(text.trim()) ?? [];
  const kind = (prefix?.toLowerCase() as NameKind | undefined) ?? kindOf(value);
  // An IPv6 address with a zone, such as `fe80::1%eth0`, has no encoding.
  if (kind === 'ip' && !isIpAddress(value)) return undefined;
  const isInternational = kind === 'dns' && /[^ -~]/.test(value);
  const content =
    kind === 'ip'
      ? addressBytes(value)
      : Buffer.from(isInternational ? domainToASCII(value) : value);
  const tag = NAME_TAGS[kind];
  return isValidAltName({ tag, content }) ? der(tag, content) : undefined;
}
