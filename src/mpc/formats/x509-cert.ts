/**
 * X.509 certificates (RFC 5280 §4) before they are signed.
 * @module
 */
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { context, contextConstructed, DerReader, der, derInteger, TAG } from './der.ts';
import type { Question, Reading } from './types.ts';
import { listOrCount, name, quote, timeField, validity } from './words.ts';
import { EXTENSION } from './x509-ids.ts';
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
import { isAuthority, readPurposes, readUsages } from './x509-rights.ts';

export { EXTENSION };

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
  const uses = readPurposes(find(EXTENSION.extendedKeyUsage));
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
      kind: 'certificate',
      names,
      subject: nameText(subject),
      issuer: nameText(issuer),
      selfIssued: equalBytes(certificate.subject, certificate.issuer),
      key: `SHA-256 ${toHex(sha256(publicKey))}`,
      from: timeField(from),
      until: timeField(until),
      authority,
      purposes: uses,
      usages: readUsages(find(EXTENSION.keyUsage)),
      extensions: extensions.map(({ id }) => id),
      serial: serialText(certificate.serial),
    },
  };
}
