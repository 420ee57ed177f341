/**
 * The messages that a managed X.509 CA signs. They are deterministic, so a holder can rebuild one
 * and compare the bytes.
 * @module
 */
import { equalBytes, taggedHash } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { SigningKey } from '../../formats/types.ts';
import { encodeCertificate } from '../../formats/x509-cert.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { publicKeyInfo, signatureAlgorithm } from '../../formats/x509-key.ts';
import { type Certificate, type Extension, encodeTime } from '../../formats/x509-parts.ts';
import { encodeRequest } from '../../formats/x509-request.ts';
import type { X509CaConfig } from '../../mpc/types.ts';
import { type Chain, CLOCK_SKEW_MS, DAY_MS, MAX_ROOT_DAYS, type ManagedKey } from '../types.ts';
import {
  authorityKeyId,
  BACKDATE_MS,
  CA_EXTENSIONS,
  crlDistributionPoint,
  derivedKeyId,
  type LeafContent,
  leafExtensions,
  subjectKeyId,
  type Validity,
  validityFrom,
} from './fields.ts';
import { legacyConstraints } from './legacy.ts';
import { constraintsExtension } from './name-constraints.ts';
import { EMPTY_NAME, hostAltName } from './names.ts';
import { readSignedCertificate } from './pem.ts';

/** The part of a managed key that commands know too. */
export interface X509Key extends Pick<ManagedKey, 'name' | 'suite' | 'groupKey' | 'isAdopted'> {
  readonly keyId: string;
  readonly ca: X509CaConfig;
}

export const isX509Key = <Key extends Pick<ManagedKey, 'ca'>>(
  key: Key,
): key is Key & Pick<X509Key, 'ca'> => key.ca.kind === 'x509';

export const LISTENER_LIFETIME_MS = 7 * DAY_MS;

export function signerOf({ name, suite, groupKey }: X509Key): SigningKey {
  if (suite === 'ed25519' || suite === 'ecdsa-p256') return { suite, groupKey };
  throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot be a certificate authority`);
}

const publicKeys = new WeakMap<Uint8Array, Uint8Array>();

/** The CA's SubjectPublicKeyInfo. It is cached, because decompressing a point is slow. */
export function caPublicKey(key: X509Key): Uint8Array {
  const info = publicKeys.get(key.groupKey) ?? publicKeyInfo(signerOf(key));
  publicKeys.set(key.groupKey, info);
  return info;
}

export const caKeyId = (key: X509Key): Uint8Array =>
  key.ca.keyIdentifier ?? derivedKeyId(caPublicKey(key));

/** The DNS name or IP address in the CA's URL. */
export const urlHostOf = ({ ca }: Pick<X509Key, 'ca'>): string | undefined =>
  ca.url && new URL(ca.url).hostname.replace(/^\[|[\].]$/g, '');

/** CRL clients need plain HTTP, which the listeners accept on their TLS port. */
export function crlUrlOf({ ca, keyId }: Pick<X509Key, 'ca' | 'keyId'>): string | undefined {
  if (ca.url === undefined) return undefined;
  const { hostname, port } = new URL(ca.url);
  return `http://${hostname}:${port || 443}/ca/${keyId}/crl`;
}

export const certificateMessage = (key: X509Key, fields: Omit<Certificate, 'issuer'>): Uint8Array =>
  encodeCertificate({ ...fields, issuer: key.ca.subject }, signatureAlgorithm(signerOf(key)));

/** Points a certificate's extensions to this CA and to its revocation list. */
export function withIssuerExtensions(
  key: X509Key,
  extensions: readonly Extension[],
): readonly Extension[] {
  const url = crlUrlOf(key);
  return [
    ...extensions.filter(
      ({ id }) => id !== EXTENSION.crlDistributionPoints && id !== EXTENSION.authorityKeyId,
    ),
    ...(url === undefined ? [] : [crlDistributionPoint(url)]),
    authorityKeyId(caKeyId(key)),
  ];
}

export const leafMessage = (
  key: X509Key,
  leaf: LeafContent & Validity & Pick<Certificate, 'serial'>,
): Uint8Array =>
  certificateMessage(key, { ...leaf, extensions: withIssuerExtensions(key, leafExtensions(leaf)) });

/** The longest validity of a listener's certificate that all holders accept. */
export const listenerValidity = (wallMs: number): Validity =>
  validityFrom(wallMs, LISTENER_LIFETIME_MS - CLOCK_SKEW_MS);

/** A certificate for a host's listener. @throws BAD_REQUEST if the CA has no URL. */
export function listenerMessage(
  key: X509Key,
  leaf: Validity & Pick<Certificate, 'serial' | 'publicKey'>,
): Uint8Array {
  const host = urlHostOf(key);
  if (host === undefined) throw new BzzzError('BAD_REQUEST', `CA ${key.name} has no URL`);
  return leafMessage(key, {
    ...leaf,
    subject: EMPTY_NAME,
    names: [hostAltName(host)],
    purposes: ['server'],
  });
}

const caExtensions = (key: X509Key): readonly Extension[] => [
  ...CA_EXTENSIONS,
  subjectKeyId(caKeyId(key)),
];

/** The name constraints that every root of the CA must have, if it was created with any. */
export const constraintsOf = ({ ca }: Pick<X509Key, 'ca'>): Extension | undefined =>
  ca.nameConstraints && constraintsExtension(ca.nameConstraints);

/** The CA's own certificate signing request. */
export const requestMessage = (key: X509Key): Uint8Array =>
  encodeRequest({
    subject: key.ca.subject,
    publicKey: caPublicKey(key),
    extensions: caExtensions(key),
  });

/** No other certificate's serial may start with this, or revoking it could revoke a root. */
export const ROOT_SERIAL_PREFIX: Uint8Array = new TextEncoder().encode('bzroot');

type Stored = Pick<Chain, 'certificates'> | undefined;

/** Returns why the CA must not sign a root certificate with this validity. */
export function rootProblem(
  key: X509Key,
  { from, until }: Validity,
  stored: Stored,
): string | undefined {
  if (key.ca.root !== undefined) return 'it is an intermediate CA';
  // The new root would lack any constraints of the original.
  if (key.isAdopted && stored === undefined) return 'its original certificate is not stored';
  const isTooLong = until - from > MAX_ROOT_DAYS * DAY_MS + BACKDATE_MS;
  return isTooLong ? `a root can be valid for at most ${MAX_ROOT_DAYS} days` : undefined;
}

/**
 * The CA's root certificate, with the extensions of the stored one. Any host may request it, so only
 * the dates can be chosen. A chosen serial could be a revoked one.
 * @param constraints replace those of the stored root.
 * @throws BAD_REQUEST.
 */
export function rootFields(
  key: X509Key,
  { from, until }: Validity,
  stored?: Stored,
  constraints: Extension | undefined = constraintsOf(key),
): Certificate {
  const problem = rootProblem(key, { from, until }, stored);
  if (problem !== undefined)
    throw new BzzzError('BAD_REQUEST', `CA ${key.name} cannot sign a root certificate: ${problem}`);
  const old = readSignedCertificate(stored?.certificates[0]);
  // An authority key identifier can name the old root's serial, and a root needs none.
  const kept = old?.extensions.filter(({ id }) => id !== EXTENSION.authorityKeyId);
  const publicKey = caPublicKey(key);
  const legacy = legacyConstraints(key);
  // Two roots with the same dates and different constraints must not share a serial.
  const variant =
    constraints && legacy && !equalBytes(constraints.value, legacy.value)
      ? [constraints.value]
      : [];
  const hash = taggedHash(
    'bzzz/ca/root',
    publicKey,
    encodeTime(from),
    encodeTime(until),
    ...variant,
  );
  const serial = Uint8Array.of(...ROOT_SERIAL_PREFIX, ...hash.subarray(0, 14));
  const extensions = kept?.map((one) => (one.id === constraints?.id ? constraints : one)) ?? [
    ...caExtensions(key),
    ...(constraints ? [constraints] : []),
  ];
  const { subject } = key.ca;
  return { serial, from, until, issuer: subject, subject, publicKey, extensions };
}

export const rootMessage = (
  key: X509Key,
  validity: Validity,
  stored?: Stored,
  constraints?: Extension,
): Uint8Array => certificateMessage(key, rootFields(key, validity, stored, constraints));
