/**
 * Generates the TLS certificates of the HTTP listener (X.509 v3, RFC 5280). The key is on P-256,
 * because browsers reject Ed25519.
 *
 * Each host is its own certificate authority (CA), and uses one key for the CA and the leaf
 * certificate. bzzz clients pin that key. Other clients, such as Prometheus, trust the CA
 * certificate, whose contents never change. So the leaf can be reissued whenever the host's names
 * change.
 * @module
 */

import { createPublicKey, type KeyObject, sign } from 'node:crypto';
import { sha256, toHex } from '../../base/bytes.ts';
import { DAY_MS } from '../../ca/types.ts';
import {
  authorityKeyId,
  derivedKeyId,
  keyUsage,
  leafExtensions,
  serialFrom,
  subjectKeyId,
} from '../../ca/x509/fields.ts';
import { commonName, encodeAltName, MAX_VALUE_LENGTH } from '../../ca/x509/names.ts';
import { pemText } from '../../ca/x509/pem.ts';
import { der, TAG } from '../../formats/der.ts';
import { encodeCertificate } from '../../formats/x509-cert.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { encodeSigned, signatureAlgorithm } from '../../formats/x509-key.ts';
import { isIpAddress } from '../../formats/x509-names.ts';
import type { Certificate } from '../../formats/x509-parts.ts';

export interface CertificateOptions {
  readonly key: KeyObject;
  /** The host's DNS names and IP addresses. */
  readonly names: readonly string[];
  readonly serial: Uint8Array;
  readonly nowMs: number;
}

/** The certificate is backdated for clients whose clocks are behind. */
const BACKDATE_MS = DAY_MS;
/** Apple's systems reject certificates with a longer validity. */
const VALID_MS = 820 * DAY_MS;
/** Fixed, so that the CA certificate never changes. It has no expiry (RFC 5280 §4.1.2.5). */
const CA_VALIDITY = {
  from: Date.UTC(2026, 0, 1),
  until: Date.UTC(9999, 11, 31, 23, 59, 59),
} as const;

const keyIdOf = (key: KeyObject): Uint8Array => derivedKeyId(publicKeyInfo(key));

/** The name of the host's CA. */
const issuerOf = (key: KeyObject): Uint8Array =>
  commonName(`bzzz ${toHex(keyIdOf(key)).slice(0, 16)}`);

const P256 = { suite: 'ecdsa-p256' } as const;

/** Signs a certificate and returns it in PEM. */
function signCertificate(
  key: KeyObject,
  fields: Omit<Certificate, 'issuer' | 'publicKey'>,
): string {
  const extensions = [...fields.extensions, authorityKeyId(keyIdOf(key))];
  const certificate = {
    ...fields,
    issuer: issuerOf(key),
    publicKey: publicKeyInfo(key),
    extensions,
  };
  const body = encodeCertificate(certificate, signatureAlgorithm(P256));
  const signature = sign('sha256', body, { key, dsaEncoding: 'ieee-p1363' });
  return pemText('certificate', encodeSigned(P256, body, signature));
}

/** A machine can have any host name, and verifiers may reject a certificate for one invalid name. */
function altNameOf(name: string): Uint8Array | undefined {
  const bare = name.replace(/%.*|\.$/, '');
  return encodeAltName(`${isIpAddress(bare) ? 'ip' : 'dns'}:${bare}`);
}

/** The leaf certificate, for clients that verify host names. */
export function hostCertificate({ key, names, serial, nowMs }: CertificateOptions): string {
  const subject = commonName(
    names.find((name) => name && name.length <= MAX_VALUE_LENGTH) ?? 'bzzz',
  );
  return signCertificate(key, {
    subject,
    serial: serialFrom(serial),
    from: nowMs - BACKDATE_MS,
    until: nowMs + VALID_MS,
    extensions: leafExtensions({
      subject,
      publicKey: publicKeyInfo(key),
      names: names.flatMap((name) => altNameOf(name) ?? []),
      purposes: ['server'],
    }),
  });
}

const IS_CA = der(TAG.sequence, der(TAG.boolean, Uint8Array.of(0xff)));

/** The self-signed CA certificate, for clients that need a trust anchor. */
export const authorityCertificate = (key: KeyObject): string =>
  signCertificate(key, {
    subject: issuerOf(key),
    // Not the key ID itself: clients may hold a certificate with that serial, and it must be unique.
    serial: serialFrom(sha256(keyIdOf(key))),
    ...CA_VALIDITY,
    extensions: [
      { id: EXTENSION.basicConstraints, critical: true, value: IS_CA },
      keyUsage('keyCertSign'),
      subjectKeyId(keyIdOf(key)),
    ],
  });

const publicKeyInfo = (key: KeyObject): Uint8Array =>
  (key.type === 'public' ? key : createPublicKey(key)).export({ type: 'spki', format: 'der' });

/** The public key pin: the SHA-256 of the SubjectPublicKeyInfo, in base64. */
export const pinOf = (key: KeyObject): string =>
  Buffer.from(sha256(publicKeyInfo(key))).toString('base64');
