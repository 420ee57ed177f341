/**
 * Encodes and strictly parses the signed part of an X.509 certificate (TBSCertificate, RFC 5280
 * §4).
 * @module
 */
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import {
  context,
  contextConstructed,
  DerReader,
  der,
  derInteger,
  readSequence,
  TAG,
} from './der.ts';
import { formatValidity, listOrCount, quote, timeField } from './display-text.ts';
import { fullName } from './full-name.ts';
import type { MessageInput, ParsedMessage } from './types.ts';
import { EXTENSION } from './x509-ids.ts';
import { ed25519PublicKey, publicKeyInfo, signatureAlgorithm } from './x509-key.ts';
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

export { EXTENSION, ed25519PublicKey };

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

/** Version 3, the only one with extensions. */
const VERSION = der(contextConstructed(0), derInteger(Uint8Array.of(2)));

/**
 * Encodes the TBSCertificate.
 * @param algorithm the AlgorithmIdentifier of the issuer's signature.
 */
export const encodeCertificate = (certificate: Certificate, algorithm = ED25519): Uint8Array =>
  der(
    TAG.sequence,
    VERSION,
    derInteger(certificate.serial),
    algorithm,
    certificate.issuer,
    der(TAG.sequence, encodeTime(certificate.from), encodeTime(certificate.until)),
    certificate.subject,
    certificate.publicKey,
    der(contextConstructed(3), encodeExtensions(certificate.extensions)),
  );

/** Parses a TBSCertificate of any version from any issuer. Returns undefined if it is malformed. */
export function readCertificate(body: Uint8Array): Certificate | undefined {
  const outer = new DerReader(body);
  const fields = new DerReader(outer.content(TAG.sequence));
  if (fields.nextTag === contextConstructed(0)) fields.any();
  const serial = fields.content(TAG.integer);
  fields.content(TAG.sequence);
  const issuer = fields.encoded(TAG.sequence);
  const times = new DerReader(fields.content(TAG.sequence));
  const [from, until] = [readTime(times), readTime(times)];
  const subject = fields.encoded(TAG.sequence);
  const publicKey = fields.encoded(TAG.sequence);
  const extensions =
    fields.remaining > 0 ? readExtensions(fields.content(contextConstructed(3))) : [];
  const isTime = Number.isFinite(from) && Number.isFinite(until);
  if (!fields.complete || !outer.complete || !isTime || extensions === undefined) return undefined;
  return { serial, issuer, subject, from, until, publicKey, extensions };
}

/** Returns undefined unless re-encoding the result for the signing key yields the same bytes. */
export function decode(input: MessageInput): Certificate | undefined {
  const certificate = readCertificate(input.message);
  if (certificate === undefined) return undefined;
  const encoded = encodeCertificate(certificate, signatureAlgorithm(input));
  return equalBytes(encoded, input.message) ? certificate : undefined;
}

/** More alternative names than a certificate has in practice. */
export const MAX_NAMES = 256;

/** Formats one subject alternative name (RFC 5280 §4.2.1.6). */
export function altNameText(tag: number, content: Uint8Array): string {
  const bytes = Buffer.from(content);
  const text = fullName(bytes.toString('latin1'));
  if (tag === context(2)) return text.toLowerCase();
  if (tag === context(1)) return `email:${text}`;
  if (tag === context(6)) return `uri:${text}`;
  if (tag === context(7) && bytes.length === 4) return bytes.join('.');
  if (tag === context(7) && bytes.length === 16) return ip6Text(bytes);
  return `other:${toHex(bytes)}`;
}

/** Formats an IPv6 address in canonical form (RFC 5952). */
function ip6Text(bytes: Buffer): string {
  const groups = Array.from({ length: 8 }, (_, i) => bytes.readUInt16BE(2 * i).toString(16));
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
}

function altNames(value: Uint8Array | undefined): readonly string[] | undefined {
  if (value === undefined) return [];
  return readSequence(value, MAX_NAMES)?.map(({ tag, content }) => altNameText(tag, content));
}

const NO_GROUPS: ReadonlySet<string> = new Set(['CN', 'C', 'L', 'ST']);

/**
 * Returns the subject attributes that can grant access. Servers may treat `O` as a user group, as
 * Kubernetes does, and other attributes as a user name.
 */
const groupsOf = (subject: readonly Attribute[]): readonly string[] =>
  subject.flatMap(([type, value]) => (NO_GROUPS.has(type) ? [] : `${type}=${value}`));

const KINDS = {
  none: 'certificate',
  own: "this key's own CA certificate",
  other: 'CA certificate',
} as const;

export function parseX509Certificate(input: MessageInput): ParsedMessage | undefined {
  const certificate = decode(input);
  if (certificate === undefined) return undefined;
  const { from, until, extensions, publicKey } = certificate;
  const find = (id: string) => extensions.find((one) => one.id === id)?.value;
  const subject = readName(certificate.subject, fullName);
  const issuer = readName(certificate.issuer);
  const alternativeNames = altNames(find(EXTENSION.subjectAltName));
  const purposes = readPurposes(find(EXTENSION.extendedKeyUsage));
  if (subject === undefined || issuer === undefined) return undefined;
  if (alternativeNames === undefined || purposes === undefined) return undefined;
  const common = subject.filter(([type]) => type === 'CN').map(([, value]) => value);
  const hosts = new Set(alternativeNames.map((one) => one.toLowerCase()));
  const isOwn = alternativeNames.length === 0 && equalBytes(publicKey, publicKeyInfo(input));
  const authority = isAuthority(find) ? (isOwn ? 'own' : 'other') : 'none';
  const names = [
    ...common.filter((one) => !hosts.has(one.toLowerCase())),
    ...alternativeNames,
    ...(authority === 'none' ? groupsOf(subject) : []),
  ];
  const subjects = names.length > 0 ? listOrCount(names, 'names') : quote(nameText(subject), 80);
  return {
    form: 'x509',
    text: `${KINDS[authority]} for ${subjects}, ${formatValidity(from, until)}`,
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
      purposes,
      usages: readUsages(find(EXTENSION.keyUsage)),
      extensions: extensions.map(({ id }) => id),
      serial: serialText(certificate.serial),
    },
  };
}
