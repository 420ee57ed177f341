/**
 * What the holders of a managed CA require of its certificates, whatever the key's rules allow. It
 * extends the profile of all keys (formats/x509-profile.ts).
 * @module
 */
import { equalBytes, sha256, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { PROPOSES_LEGACY_ROOTS } from '../../base/previous-release.ts';
import { formatList, quote, truncate } from '../../formats/display-text.ts';
import { fullName } from '../../formats/full-name.ts';
import { decode, readCertificate } from '../../formats/x509-cert.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, isIpAddress, readAltNames } from '../../formats/x509-names.ts';
import {
  type Certificate,
  type Extension,
  encodeExtensions,
  readName,
} from '../../formats/x509-parts.ts';
import { certificateProblem } from '../../formats/x509-profile.ts';
import { isAuthority, readPurposes, readUsages } from '../../formats/x509-rights.ts';
import { CA_LIMITS, type Chain, HOUR_MS, type Leaf } from '../types.ts';
import {
  checkPath,
  clockHint,
  isIssuedBy,
  isRoot,
  type Path,
  rightsProblem,
  validityProblem,
} from './chain.ts';
import { readSerial } from './crl.ts';
import {
  authorityKeyId,
  certifiedKeyId,
  crlDistributionPoint,
  extensionOf,
  subjectText,
  type Validity,
} from './fields.ts';
import { hasLegacyRoot, legacyConstraints } from './legacy.ts';
import { complexityProblem, forbiddenName, type Named } from './name-constraints.ts';
import { EMPTY_NAME } from './names.ts';
import { hasCanonicalWrapper, readSignedCertificate } from './pem.ts';
import {
  caKeyId,
  caPublicKey,
  constraintsOf,
  crlUrlOf,
  LISTENER_LIFETIME_MS,
  listenerMessage,
  ROOT_SERIAL_PREFIX,
  requestMessage,
  rootMessage,
  rootProblem,
  signerOf,
  urlHostOf,
  type X509Key,
} from './templates.ts';

const MAX_NAME_LENGTH = 2_048;
/** Enough for an RSA key of 8,192 bits. */
const MAX_LISTENER_KEY_BYTES = 1_100;

/** Returns the alternative names and the common names, or undefined if they are malformed. */
function namesOf(certificate: Certificate): readonly string[] | undefined {
  const alternative = readAltNames(extensionOf(certificate, EXTENSION.subjectAltName));
  const subject = readName(certificate.subject, (text) => text);
  if (alternative === undefined || subject === undefined) return undefined;
  return [
    ...alternative.map(({ tag, content }) => altNameText(tag, content)),
    ...subject.flatMap(([type, value]) => (type === 'CN' ? [value] : [])),
  ];
}

export function readLeaf(message: Uint8Array): Leaf | undefined {
  const certificate = readCertificate(message);
  if (!certificate || isAuthority((id) => extensionOf(certificate, id))) return undefined;
  const serial = readSerial(certificate.serial);
  const names = namesOf(certificate)?.map((name) => truncate(fullName(name), MAX_NAME_LENGTH));
  const purposes = readPurposes(extensionOf(certificate, EXTENSION.extendedKeyUsage));
  if (serial === undefined || names === undefined || purposes === undefined) return undefined;
  const isServer = purposes.length === 0 || purposes.includes('server') || purposes.includes('any');
  return {
    serial,
    subject: subjectText(certificate.subject),
    names: [...new Set(names)],
    role: isServer ? 'server' : 'client',
    from: Math.max(0, certificate.from),
    until: Math.max(0, certificate.until),
  };
}

/** Removes the differences that some client ignores: case, IDNA, a final dot and address notation. */
function canonicalHost(name: string): string {
  const url = `http://${isIpAddress(name) && name.includes(':') ? `[${name}]` : name.trim()}`;
  if (/[@/]/.test(name) || !URL.canParse(url)) return name;
  const host = new URL(url).hostname.replace(/\.$/, '');
  return isIpAddress(host) ? canonicalHost(`::ffff:${host}`) : host;
}

/** A certificate for the URL's host would let its owner impersonate the CA's listeners. */
export function reservedNameProblem(key: X509Key, names: readonly string[]): string | undefined {
  const host = urlHostOf(key);
  if (host === undefined) return undefined;
  const reserved = canonicalHost(host);
  for (const name of names) {
    // A client may know a string type that `readName` leaves in hex.
    if (/^#(?:[0-9a-f]{2})+$/.test(name)) return 'the common name has an unusual string type';
    const [first = '', ...parent] = canonicalHost(name).split('.');
    const label = first.includes('*') ? reserved.split('.')[0] : first;
    if ([label, ...parent].join('.') === reserved)
      return `the name ${quote(fullName(name), 80)} matches ${host}, which is reserved for the CA's URL`;
  }
  return undefined;
}

export function isRootSerial(serial: string, stored: Chain | undefined): boolean {
  const root = stored?.certificates.length === 1 && readSignedCertificate(stored.certificates[0]);
  if (root && readSerial(root.serial) === serial) return true;
  return serial.startsWith(toHex(ROOT_SERIAL_PREFIX));
}

/** Whether the certificate has exactly this extension, or lacks it if none is expected. */
function hasExactly({ extensions }: Certificate, id: string, expected?: Extension): boolean {
  const found = extensions.filter((one) => one.id === id);
  return equalBytes(encodeExtensions(found), encodeExtensions(expected ? [expected] : []));
}

/** The rules can change and the root cannot, so they may allow names that clients would reject. */
export function constraintProblem(key: X509Key, leaf: Named): string | undefined {
  // Clients may have either root, and the legacy one also allows a permitted address as a common name.
  const extension = legacyConstraints(key) ?? constraintsOf(key);
  const name =
    extension && forbiddenName({ subject: key.ca.subject, extensions: [extension] }, leaf, true);
  if (name === undefined) return undefined;
  return `its name constraints do not allow ${quote(name, 80)} (permitted: ${formatList(key.ca.nameConstraints ?? [])})`;
}

export function leafProblem(key: X509Key, message: Uint8Array): string | undefined {
  const certificate = decode({ ...signerOf(key), message });
  if (!certificate || !readLeaf(message)) return 'it is not a well-formed end-entity certificate';
  if (!equalBytes(certificate.issuer, key.ca.subject))
    return `the issuer must be "${subjectText(key.ca.subject)}", encoded as in the CA certificate`;
  if (!hasExactly(certificate, EXTENSION.authorityKeyId, authorityKeyId(caKeyId(key))))
    return `the authority key identifier must be ${toHex(caKeyId(key))}`;
  if (readUsages(extensionOf(certificate, EXTENSION.keyUsage)).length === 0)
    return 'it has no key usage';
  const url = crlUrlOf(key);
  const point = url === undefined ? undefined : crlDistributionPoint(url);
  if (!hasExactly(certificate, EXTENSION.crlDistributionPoints, point))
    return url ? `the CRL URL must be ${url}` : 'it has a CRL URL, but the CA has no URL';
  return (
    certificateProblem(certificate, caPublicKey(key)) ??
    reservedNameProblem(key, namesOf(certificate) ?? []) ??
    constraintProblem(key, certificate)
  );
}

/** Whether the validity started within the last hour, and has not ended. */
const startsNow = (validity: Validity, wallMs: number): boolean =>
  validity.from >= wallMs - HOUR_MS && validityProblem(validity, wallMs) === undefined;

export function listenerProblem(
  key: X509Key,
  message: Uint8Array,
  wallMs: number,
): string | undefined {
  if (key.ca.url === undefined) return 'the CA has no URL';
  const leaf = readCertificate(message);
  if (!leaf || !equalBytes(listenerMessage(key, leaf), message))
    return `it is not a listener's certificate for ${urlHostOf(key)}`;
  if (!startsNow(leaf, wallMs) || leaf.until > wallMs + LISTENER_LIFETIME_MS)
    return "a listener's certificate must be valid from now, for at most seven days";
  if (leaf.publicKey.length > MAX_LISTENER_KEY_BYTES) return 'the subject key is too long';
  return certificateProblem(leaf, caPublicKey(key));
}

export function ownMessage(
  key: X509Key,
  message: Uint8Array,
  stored: Chain | undefined,
  wallMs: number,
): 'root' | 'request' | undefined {
  const root = readCertificate(message);
  if (root === undefined) return equalBytes(requestMessage(key), message) ? 'request' : undefined;
  if (!equalBytes(root.publicKey, caPublicKey(key))) return undefined;
  if (!startsNow(root, wallMs) || rootProblem(key, root, stored)) return undefined;
  const roots = [rootMessage(key, root, stored)];
  // A corrected root is never replaced by a legacy one.
  if (PROPOSES_LEGACY_ROOTS && (stored === undefined || hasLegacyRoot(key, stored)))
    roots.push(rootMessage(key, root, stored, legacyConstraints(key)));
  return roots.some((one) => equalBytes(one, message)) ? 'root' : undefined;
}

function chainProblem(key: X509Key, path: Path, wallMs: number): string | undefined {
  const [own] = path;
  const { subject, root } = key.ca;
  if (!equalBytes(own.publicKey, caPublicKey(key))) return 'it certifies a different key';
  if (!equalBytes(own.subject, subject))
    return `its subject is not exactly "${subjectText(subject)}"`;
  if (extensionOf(own, EXTENSION.subjectKeyId) && !equalBytes(certifiedKeyId(own), caKeyId(key)))
    return `its subject key identifier is not ${toHex(caKeyId(key))}`;
  if (isRoot(own) !== (root === undefined))
    return root ? 'it is self-signed, but the CA is an intermediate' : 'it is not self-signed';
  const constraints = [constraintsOf(key), legacyConstraints(key)].flatMap((one) => one ?? []);
  if (constraints.length > 0 && !constraints.some((one) => hasExactly(own, one.id, one)))
    return "it lacks the CA's name constraints";
  const top = path.at(-1) ?? own;
  if (root !== undefined && !equalBytes(sha256(top.publicKey), root))
    return "the chain does not end with the CA's root certificate";
  if (!path.every((one, i) => isIssuedBy(one, path[i + 1] ?? one)))
    return 'each certificate must be signed by the next, and the last by itself';
  if (path.slice(0, -1).some(isRoot)) return 'the chain continues after its root';
  const anyLeaf = { subject: EMPTY_NAME, extensions: [], until: wallMs };
  return (
    rightsProblem(own, 'cRLSign') ??
    validityProblem(top, wallMs) ??
    checkPath(path, anyLeaf, wallMs).errors[0]
  );
}

/**
 * Parses and checks the CA's certificate, followed by all those above it.
 * @throws BAD_REQUEST.
 */
export function verifiedPath(
  key: X509Key,
  certificates: readonly Uint8Array[],
  wallMs: number,
): Path {
  const invalid = (problem: string, hint?: string): BzzzError =>
    new BzzzError(
      'BAD_REQUEST',
      `invalid certificate for CA ${key.name}: ${problem}`,
      hint ? { hint } : {},
    );
  const { chainLength, certificateBytes } = CA_LIMITS;
  if (certificates.length > chainLength)
    throw invalid(`the chain has more than ${chainLength} certificates`);
  const [own, ...above] = certificates.map((encoded) => {
    const one = encoded.length <= certificateBytes && readSignedCertificate(encoded);
    if (one && hasCanonicalWrapper(one)) return one;
    throw invalid('it is malformed or too large');
  });
  if (own === undefined) throw invalid('the chain is empty');
  const problem = complexityProblem([own, ...above]) ?? chainProblem(key, [own, ...above], wallMs);
  if (problem === undefined) return [own, ...above];
  const isUntimely = [own, ...above].some((one) => validityProblem(one, wallMs) !== undefined);
  throw invalid(problem, isUntimely ? clockHint(wallMs) : undefined);
}
