/**
 * The certificate profile: what a key with signing rules requires of every X.509 certificate and
 * certificate revocation list (CRL), whatever its rules allow. The profile ensures that the subject
 * key is strong, that names have only one reading, and that a revocation has its effect.
 *
 * It requires no extension that common tools omit. Each check returns a sentence for the refusal, or
 * undefined if it passes.
 * @module
 */
import { equalBytes } from '../base/bytes.ts';
import { contextConstructed, DerReader, type DerValue, der, readSequence, TAG } from './der.ts';
import { quote } from './display-text.ts';
import { x509KeyProblem } from './subject-key.ts';
import { EXTENSION } from './x509-ids.ts';
import {
  altNameText,
  isIpAddress,
  isValidAltName,
  NAME_TAGS,
  OTHER_NAME_TAGS,
  readAltNames,
} from './x509-names.ts';
import {
  type Attribute,
  type Certificate,
  type Extension,
  type RevocationList,
  readExtensions,
  readName,
} from './x509-parts.ts';

const findValue = (extensions: readonly Extension[], id: string): Uint8Array | undefined =>
  extensions.find((one) => one.id === id)?.value;

const attributesOf = (name: Uint8Array): readonly Attribute[] =>
  readName(name, (text) => text) ?? [];

/** The limit of RFC 5280 §4.1.2.2. Some tools do not count a leading zero, so neither do we. */
const MAX_SERIAL_BYTES = 20;

function serialProblem({ serial }: Certificate): string | undefined {
  const first = serial.findIndex((byte) => byte !== 0);
  return first >= 0 && serial.length - first <= MAX_SERIAL_BYTES
    ? undefined
    : `the serial number must be positive and have at most ${MAX_SERIAL_BYTES} bytes`;
}

function issuerAndTimeProblem({
  issuer,
  from,
  until,
}: Certificate | RevocationList): string | undefined {
  if (attributesOf(issuer).length === 0) return 'the issuer name is empty';
  return until !== undefined && until < from ? 'the validity ends before it starts' : undefined;
}

function keyProblem({ publicKey }: Certificate): string | undefined {
  const problem = x509KeyProblem(publicKey);
  return problem && `the subject key ${problem}`;
}

/** C programs end a name at a NUL, and line-based programs at a line break. */
const hasControl = (text: string): boolean => /[^ -\uffff]/.test(text);

/** Certificates repeat an IP address as a DNS name, for clients that read only DNS names. */
const isAddressAsDnsName = ({ tag, content }: DerValue): boolean =>
  tag === NAME_TAGS.dns && isIpAddress(Buffer.from(content).toString('latin1'));

function namesProblem({ subject, extensions }: Certificate): string | undefined {
  const attributes = attributesOf(subject);
  const [type] = attributes.find(([, text]) => hasControl(text)) ?? [];
  if (type !== undefined) return `the subject attribute ${type} contains a control character`;
  const value = findValue(extensions, EXTENSION.subjectAltName);
  if (value === undefined) {
    return attributes.length > 0 ? undefined : 'the certificate has no subject and no other name';
  }
  const names = readAltNames(value) ?? [];
  if (names.length === 0) return 'the list of alternative names is empty or malformed';
  const invalid = names.find(
    (one) => !OTHER_NAME_TAGS.includes(one.tag) && !isValidAltName(one) && !isAddressAsDnsName(one),
  );
  if (invalid === undefined) return undefined;
  const text = quote(altNameText(invalid.tag, invalid.content), 80);
  return `the alternative name ${text} is not a valid DNS name, IP address, email address or URI`;
}

const MAX_DISTRIBUTION_POINTS = 64;

/** Whether a DistributionPoint consists of only a `fullName` with URIs (RFC 5280 §4.2.1.13). */
function hasOnlyUris(point: Uint8Array): boolean {
  let content = point;
  for (const tag of [TAG.sequence, contextConstructed(0), contextConstructed(0)]) {
    const reader = new DerReader(content);
    content = reader.content(tag);
    if (!reader.complete) return false;
  }
  const names = readAltNames(der(TAG.sequence, content)) ?? [];
  return names.length > 0 && names.every(({ tag }) => tag === NAME_TAGS.uri);
}

/**
 * With `cRLIssuer`, verifiers trust a CRL from another key. With `reasons` or another kind of name,
 * they may find that the CA's own CRL does not cover the certificate.
 */
function distributionProblem({ extensions }: Certificate): string | undefined {
  const value = findValue(extensions, EXTENSION.crlDistributionPoints);
  if (value === undefined) return undefined;
  const points = readSequence(value, MAX_DISTRIBUTION_POINTS) ?? [];
  return points.length > 0 && points.every(({ encoded }) => hasOnlyUris(encoded))
    ? undefined
    : 'a CRL distribution point may contain only URIs, and no CRL issuer or reasons';
}

/** Removes more differences than any verifier ignores in a name (RFC 5280 §7.1, RFC 4518). */
const fold = (text: string): string =>
  text
    // In pieces, because sorting a long run of combining marks takes quadratic time.
    .replaceAll(/.{1,64}/gsu, (piece) => piece.normalize('NFKD'))
    .toUpperCase()
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}]/gu, '');

/** Whether a verifier could take two distinguished names for the same. */
function couldBeSameName(a: Uint8Array, b: Uint8Array): boolean {
  const names = [a, b].map(attributesOf);
  // A verifier may know a string type that `readName` leaves in hex.
  const isOpaque = names.flat().some(([, text]) => text.startsWith('#'));
  const [first, second] = names.map((attributes) =>
    attributes.map(([type, text]) => `${type}=${isOpaque ? '' : fold(text)}`).sort(),
  );
  return String(first) === String(second);
}

/**
 * Verifiers accept a CRL from any certified key that has the CA's name, unless the key usage of its
 * certificate lacks `cRLSign` (RFC 5280 §6.3.3 (f)).
 */
function crlSignerProblem({ subject, issuer, extensions }: Certificate): string | undefined {
  if (findValue(extensions, EXTENSION.keyUsage) !== undefined) return undefined;
  return couldBeSameName(subject, issuer)
    ? "a certificate whose subject is its issuer's name needs a key usage, or its key could sign CRLs"
    : undefined;
}

/**
 * Returns why a certificate violates the profile, or undefined if it does not.
 * @param issuerKey the SubjectPublicKeyInfo of the key that is to sign it.
 */
export const certificateProblem = (
  certificate: Certificate,
  issuerKey: Uint8Array,
): string | undefined =>
  serialProblem(certificate) ??
  issuerAndTimeProblem(certificate) ??
  namesProblem(certificate) ??
  distributionProblem(certificate) ??
  (equalBytes(certificate.publicKey, issuerKey)
    ? undefined
    : (keyProblem(certificate) ?? crlSignerProblem(certificate)));

const REASON_CODE = '2.5.29.21';
const ISSUING_DISTRIBUTION_POINT = '2.5.29.28';
const CERTIFICATE_ISSUER = '2.5.29.29';
const REMOVE_FROM_CRL = 8;
/** The field number of `indirectCRL` in an issuing distribution point (RFC 5280 §5.2.5). */
const INDIRECT_FIELD = 4;
const INDIRECT = 'indirect CRLs, which cover the certificates of other issuers, are not allowed';

/**
 * Verifiers take a listed certificate for valid if its entry has the reason `removeFromCRL`, or if
 * that entry or an earlier one names another issuer (RFC 5280 §5.3.1, §5.3.3).
 */
function entryProblem(entry: Uint8Array): string | undefined {
  const [, , encoded] = readSequence(entry, 3) ?? [];
  if (encoded === undefined) return undefined;
  const extensions = readExtensions(encoded.encoded);
  if (extensions === undefined) return 'an entry has malformed or duplicate extensions';
  if (findValue(extensions, CERTIFICATE_ISSUER) !== undefined) return INDIRECT;
  const reason = findValue(extensions, REASON_CODE);
  if (reason === undefined) return undefined;
  const code = reason.at(-1) ?? 0;
  if (!equalBytes(reason, Uint8Array.of(TAG.enumerated, 1, code))) {
    return 'an entry has a malformed reason code';
  }
  return code === REMOVE_FROM_CRL
    ? 'the reason removeFromCRL is not allowed, because it cancels a revocation'
    : undefined;
}

function scopeProblem({ extensions }: RevocationList): string | undefined {
  const value = findValue(extensions, ISSUING_DISTRIBUTION_POINT);
  if (value === undefined) return undefined;
  const fields = readSequence(value, 6);
  if (fields === undefined) return 'the issuing distribution point is malformed';
  return fields.some(({ tag }) => (tag & 0x1f) === INDIRECT_FIELD) ? INDIRECT : undefined;
}

function entriesProblem({ revoked }: RevocationList): string | undefined {
  const entries = (revoked && readSequence(revoked, Number.POSITIVE_INFINITY)) ?? [];
  for (const { encoded } of entries) {
    const problem = entryProblem(encoded);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Returns why a CRL violates the profile, or undefined if it does not. */
export const revocationListProblem = (list: RevocationList): string | undefined =>
  issuerAndTimeProblem(list) ?? scopeProblem(list) ?? entriesProblem(list);
