/**
 * Builds and reads the fields and extensions of certificates (RFC 5280 §4).
 * @module
 */
import { sha256 } from '../../base/bytes.ts';
import {
  context,
  contextConstructed,
  DerReader,
  der,
  derInteger,
  derOid,
  oidText,
  readSequence,
  TAG,
} from '../../formats/der.ts';
import { EXTENSION, PURPOSES } from '../../formats/x509-ids.ts';
import { NAME_TAGS } from '../../formats/x509-names.ts';
import { type Certificate, type Extension, nameText, readName } from '../../formats/x509-parts.ts';
import { KEY_USAGES } from '../../formats/x509-rights.ts';

/** Certificates and lists are backdated for clients whose clocks are behind. */
export const BACKDATE_MS = 5 * 60_000;

export type Validity = Pick<Certificate, 'from' | 'until'>;

const wholeSeconds = (ms: number): number => Math.floor(ms / 1_000) * 1_000;

/** A backdated validity period that ends `lifetimeMs` after `wallMs`. */
export const validityFrom = (wallMs: number, lifetimeMs: number): Validity => ({
  from: wholeSeconds(wallMs) - BACKDATE_MS,
  until: wholeSeconds(wallMs + lifetimeMs),
});

/** Takes 126 bits from random bytes or a hash, so serials are positive and need no counter. */
export const serialFrom = (bytes: Uint8Array): Uint8Array =>
  Uint8Array.of(0x40 | ((bytes[0] ?? 0) & 0x3f), ...bytes.subarray(1, 16));

export const subjectText = (name: Uint8Array): string => nameText(readName(name) ?? []);
export const timeText = (ms: number): string => new Date(ms).toISOString().replace('.000', '');

export const extensionOf = (
  { extensions }: { readonly extensions: readonly Extension[] },
  id: string,
): Uint8Array | undefined => extensions.find((one) => one.id === id)?.value;

/** @param usages names from `KEY_USAGES`, all within its first byte. */
export function keyUsage(...usages: readonly string[]): Extension {
  const positions = usages.map((usage) => KEY_USAGES.indexOf(usage));
  const bits = positions.reduce((all, position) => all | (0x80 >> position), 0);
  const value = der(TAG.bitString, Uint8Array.of(7 - Math.max(...positions), bits));
  return { id: EXTENSION.keyUsage, critical: true, value };
}

export const derivedKeyId = (publicKey: Uint8Array): Uint8Array =>
  sha256(publicKey).subarray(0, 20);

/** Another CA may derive key identifiers differently, and verifiers compare them. */
export function certifiedKeyId(certificate: Certificate): Uint8Array {
  const value = extensionOf(certificate, EXTENSION.subjectKeyId);
  return value
    ? new DerReader(value).content(TAG.octetString)
    : derivedKeyId(certificate.publicKey);
}

export const subjectKeyId = (keyId: Uint8Array): Extension => ({
  id: EXTENSION.subjectKeyId,
  critical: false,
  value: der(TAG.octetString, keyId),
});

/** The extension that points verifiers to a CA certificate. */
export const authorityKeyId = (keyId: Uint8Array): Extension => ({
  id: EXTENSION.authorityKeyId,
  critical: false,
  value: der(TAG.sequence, der(context(0), keyId)),
});

/** The path length of 0 makes verifiers reject any CA below this one. */
export const CA_EXTENSIONS: readonly Extension[] = [
  {
    id: EXTENSION.basicConstraints,
    critical: true,
    value: der(TAG.sequence, der(TAG.boolean, Uint8Array.of(0xff)), derInteger(Uint8Array.of(0))),
  },
  keyUsage('keyCertSign', 'cRLSign'),
];

/** One distribution point with one URI as its full name (RFC 5280 §4.2.1.13). */
export function crlDistributionPoint(url: string): Extension {
  const fullName = der(contextConstructed(0), der(NAME_TAGS.uri, Buffer.from(url)));
  const value = der(TAG.sequence, der(TAG.sequence, der(contextConstructed(0), fullName)));
  return { id: EXTENSION.crlDistributionPoints, critical: false, value };
}

export const LEAF_PURPOSES = ['server', 'client', 'code', 'email'] as const;

/** What an end-entity certificate says about its subject. */
export interface LeafContent extends Pick<Certificate, 'subject' | 'publicKey'> {
  /** The encoded alternative names. */
  readonly names: readonly Uint8Array[];
  /** Names from `PURPOSES`. */
  readonly purposes: readonly string[];
}

const RSA = '1.2.840.113549.1.1.1';

export function leafKeyUsage(publicKey: Uint8Array): Extension {
  const [algorithm] = readSequence(publicKey, 2) ?? [];
  const isRsa = algorithm && oidText(new DerReader(algorithm.content).content(TAG.oid)) === RSA;
  return keyUsage('digitalSignature', ...(isRsa ? ['keyEncipherment'] : []));
}

export const altNamesExtension = (
  subject: Uint8Array,
  names: readonly Uint8Array[],
): Extension => ({
  id: EXTENSION.subjectAltName,
  // Required for a certificate without a subject (RFC 5280 §4.2.1.6).
  critical: readName(subject)?.length === 0,
  value: der(TAG.sequence, ...names),
});

/** Returns all extensions of an end-entity certificate, except for those that name its CA. */
export function leafExtensions({
  subject,
  publicKey,
  names,
  purposes,
}: LeafContent): readonly Extension[] {
  const ids = [...PURPOSES].flatMap(([id, name]) => (purposes.includes(name) ? [derOid(id)] : []));
  return [
    { id: EXTENSION.basicConstraints, critical: true, value: der(TAG.sequence) },
    leafKeyUsage(publicKey),
    { id: EXTENSION.extendedKeyUsage, critical: false, value: der(TAG.sequence, ...ids) },
    ...(names.length > 0 ? [altNamesExtension(subject, names)] : []),
    subjectKeyId(derivedKeyId(publicKey)),
  ];
}
