/**
 * X.509 certificates (RFC 5280 §4) before they are signed.
 * @module
 */
import { equalBytes, toHex } from '../../base/bytes.ts';
import { context, contextConstructed, DerReader, der, derInteger, oidText, TAG } from './der.ts';
import type { Question, Reading } from './types.ts';
import { listOrCount, name, quote, timeField, validity } from './words.ts';
import {
  type Attribute,
  ED25519,
  type Extension,
  encodeExtensions,
  encodeTime,
  nameText,
  readExtensions,
  readName,
  readTime,
  serialText,
} from './x509-parts.ts';

/** What a certificate says. */
export interface Certificate {
  /** Big-endian; at most 20 bytes, of which one is not 0. */
  readonly serial: Uint8Array;
  /** Both with their tags. */
  readonly issuer: Uint8Array;
  readonly subject: Uint8Array;
  /** Both in ms since 1970, whole seconds. */
  readonly from: number;
  readonly until: number;
  /** The subject's key, as `openssl pkey -pubout -outform DER` writes it. */
  readonly publicKey: Uint8Array;
  readonly extensions: readonly Extension[];
}

/** Version 3, the only one with extensions. */
const VERSION = der(contextConstructed(0), derInteger(Uint8Array.of(2)));

/** The bytes to sign for a certificate: its TBSCertificate, with Ed25519 as the algorithm. */
export const encodeCertificate = (certificate: Certificate): Uint8Array =>
  der(
    TAG.sequence,
    VERSION,
    derInteger(certificate.serial),
    ED25519,
    certificate.issuer,
    der(TAG.sequence, encodeTime(certificate.from), encodeTime(certificate.until)),
    certificate.subject,
    certificate.publicKey,
    der(contextConstructed(3), encodeExtensions(certificate.extensions)),
  );

/** An Ed25519 key as certificates have it. */
export const ed25519PublicKey = (groupKey: Uint8Array): Uint8Array =>
  der(TAG.sequence, ED25519, der(TAG.bitString, Uint8Array.of(0), groupKey));

/** Returns undefined unless encoding the result gives the same bytes. */
export function decode(message: Uint8Array): Certificate | undefined {
  const outer = new DerReader(message);
  const fields = new DerReader(outer.content(TAG.sequence));
  fields.content(contextConstructed(0));
  const serial = fields.content(TAG.integer);
  fields.content(TAG.sequence);
  const issuer = fields.whole(TAG.sequence);
  const times = new DerReader(fields.content(TAG.sequence));
  const [from, until] = [readTime(times), readTime(times)];
  const subject = fields.whole(TAG.sequence);
  const publicKey = fields.whole(TAG.sequence);
  const extensions = readExtensions(fields.content(contextConstructed(3)));
  const isTime = Number.isFinite(from) && Number.isFinite(until);
  if (!fields.complete || !outer.complete || !isTime || extensions === undefined) return undefined;
  const certificate = { serial, issuer, subject, from, until, publicKey, extensions };
  return equalBytes(encodeCertificate(certificate), message) ? certificate : undefined;
}

/** Object identifiers of extensions (RFC 5280 §4.2.1). */
export const EXTENSION = {
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  crlNumber: '2.5.29.20',
  nameConstraints: '2.5.29.30',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
} as const;

/** Purposes of a key (RFC 5280 §4.2.1.12). */
const PURPOSES: ReadonlyMap<string, string> = new Map([
  ['1.3.6.1.5.5.7.3.1', 'server'],
  ['1.3.6.1.5.5.7.3.2', 'client'],
  ['1.3.6.1.5.5.7.3.3', 'code'],
  ['1.3.6.1.5.5.7.3.4', 'email'],
  ['1.3.6.1.5.5.7.3.8', 'timestamps'],
  ['1.3.6.1.5.5.7.3.9', 'ocsp'],
  ['2.5.29.37.0', 'any'],
]);

/** More names than a certificate has in practice. */
const MAX_NAMES = 256;

/** One of the other names of a subject (RFC 5280 §4.2.1.6). */
function altNameText(tag: number, content: Uint8Array): string {
  const bytes = Buffer.from(content);
  const text = name(bytes.toString('latin1'));
  if (tag === context(2)) return text.toLowerCase();
  if (tag === context(1)) return `email:${text}`;
  if (tag === context(6)) return `uri:${text}`;
  if (tag === context(7) && bytes.length === 4) return bytes.join('.');
  if (tag === context(7) && bytes.length === 16) return ip6Text(bytes);
  return `other:${toHex(bytes.subarray(0, 90))}`;
}

/** As browsers and `new URL` write it (RFC 5952). */
function ip6Text(bytes: Buffer): string {
  const groups = Array.from({ length: 8 }, (_, i) => bytes.readUInt16BE(2 * i).toString(16));
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
}

function altNames(value: Uint8Array | undefined): readonly string[] | undefined {
  if (value === undefined) return [];
  const outer = new DerReader(value);
  const names = new DerReader(outer.content(TAG.sequence));
  const found: string[] = [];
  while (names.left > 0 && found.length < MAX_NAMES) {
    const { tag, content } = names.any();
    found.push(altNameText(tag, content));
  }
  return names.complete && outer.complete ? found : undefined;
}

/** @returns undefined for a malformed list. */
function purposes(value: Uint8Array | undefined): readonly string[] | undefined {
  if (value === undefined) return [];
  const outer = new DerReader(value);
  const ids = new DerReader(outer.content(TAG.sequence));
  const found: string[] = [];
  while (ids.left > 0 && found.length < MAX_NAMES) {
    const id = oidText(ids.content(TAG.oid));
    found.push(PURPOSES.get(id) ?? id);
  }
  return ids.complete && outer.complete ? found : undefined;
}

type Find = (id: string) => Uint8Array | undefined;

/** Bits that make an authority, in the first byte of the extension's bits. */
const AUTHORITY_BITS: readonly (readonly [extension: string, bits: number])[] = [
  [EXTENSION.keyUsage, 0x04],
  ['2.16.840.1.113730.1.1', 0x07], // Netscape's certificate type
];

/** Basic constraints that say nothing: no authority. */
const UNCONSTRAINED = der(TAG.sequence);

/**
 * Whether anybody could take the subject for an authority. Where the basic constraints are missing,
 * OpenSSL looks at these other extensions. Programs read sloppy encodings too, so everything but
 * the strict form of a "no" counts as a yes.
 */
function isAuthority(find: Find): boolean {
  const constraints = find(EXTENSION.basicConstraints) ?? UNCONSTRAINED;
  if (!equalBytes(constraints, UNCONSTRAINED)) return true;
  return AUTHORITY_BITS.some(([id, bits]) => {
    const value = find(id);
    if (value === undefined) return false;
    const reader = new DerReader(value);
    const [, first = 0xff] = reader.content(TAG.bitString);
    return !reader.complete || (first & bits) !== 0;
  });
}

const NO_GROUPS: ReadonlySet<string> = new Set(['CN', 'C', 'L', 'ST']);

/** Servers take `O` for a group of users, as Kubernetes does, and other parts for a user. */
const groupsOf = (subject: readonly Attribute[]): readonly string[] =>
  subject.flatMap(([type, value]) => (NO_GROUPS.has(type) ? [] : name(`${type}=${value}`)));

const KINDS = {
  none: 'certificate',
  own: "this key's own CA certificate",
  other: 'CA certificate',
} as const;

/** Reads a certificate to be signed. */
export function readCertificate({ message, groupKey }: Question): Reading | undefined {
  const certificate = decode(message);
  if (certificate === undefined) return undefined;
  const { from, until, extensions, publicKey } = certificate;
  const find = (id: string) => extensions.find((one) => one.id === id)?.value;
  const subject = readName(certificate.subject);
  const issuer = readName(certificate.issuer);
  const others = altNames(find(EXTENSION.subjectAltName));
  const uses = purposes(find(EXTENSION.extendedKeyUsage));
  if (subject === undefined || issuer === undefined) return undefined;
  if (others === undefined || uses === undefined) return undefined;
  const common = subject.filter(([type]) => type === 'CN').map(([, value]) => value);
  const hosts = new Set(others.map((one) => one.toLowerCase()));
  const isOwn = others.length === 0 && equalBytes(publicKey, ed25519PublicKey(groupKey));
  const authority = isAuthority(find) ? (isOwn ? 'own' : 'other') : 'none';
  const names = [
    ...common.filter((one) => !hosts.has(one.toLowerCase())),
    ...others,
    ...(authority === 'none' ? groupsOf(subject) : []),
  ];
  const whom = names.length > 0 ? listOrCount(names, 'names') : quote(nameText(subject), 80);
  return {
    form: 'x509',
    text: `${KINDS[authority]} for ${whom}, ${validity(from, until)}`,
    fields: {
      ...{ kind: 'certificate', names, subject: nameText(subject), issuer: nameText(issuer) },
      ...{ from: timeField(from), until: timeField(until), authority },
      ...{ purposes: uses, serial: serialText(certificate.serial) },
    },
  };
}
