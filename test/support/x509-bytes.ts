/** Encodes X.509 names, certificates and revocation lists as a certificate authority would. */
import { contextConstructed, der, derInteger, derOid, TAG } from '../../src/formats/der.ts';
import {
  type Certificate,
  EXTENSION,
  ed25519PublicKey,
  encodeCertificate,
} from '../../src/formats/x509-cert.ts';
import {
  ED25519,
  type Extension,
  encodeExtensions,
  encodeTime,
} from '../../src/formats/x509-parts.ts';

const IDS: Readonly<Record<string, string>> = {
  CN: '2.5.4.3',
  C: '2.5.4.6',
  O: '2.5.4.10',
  OU: '2.5.4.11',
  DC: '0.9.2342.19200300.100.1.25',
  emailAddress: '1.2.840.113549.1.9.1',
};

/**
 * Encodes a subject or issuer name.
 * @param attributes such as `['CN', 'Lab CA']`.
 */
export function encodeName(attributes: readonly (readonly [string, string])[]): Uint8Array {
  const sets = attributes.map(([type, value]) => {
    const text = der(type === 'C' ? TAG.printableString : TAG.utf8String, Buffer.from(value));
    return der(TAG.set, der(TAG.sequence, derOid(IDS[type] ?? type), text));
  });
  return der(TAG.sequence, ...sets);
}

export const extension = (id: string, value: Uint8Array): Extension => ({
  id,
  critical: false,
  value,
});

/** The extended key usage of a TLS server. */
export const FOR_SERVERS = extension(
  EXTENSION.extendedKeyUsage,
  der(TAG.sequence, derOid('1.3.6.1.5.5.7.3.1')),
);

/** @param names the tag and the content of each subject alternative name. */
export const altNames = (
  ...names: readonly (readonly [number, string | Uint8Array])[]
): Extension =>
  extension(
    EXTENSION.subjectAltName,
    der(TAG.sequence, ...names.map(([tag, name]) => der(tag, Buffer.from(name)))),
  );

/** Encodes an unsigned certificate from `Lab CA` for `wiki.lab`, valid for an hour from now. */
export function leafCertificate(changes: Partial<Certificate> = {}): Uint8Array {
  const now = Math.floor(Date.now() / 1_000) * 1_000;
  return encodeCertificate({
    serial: Uint8Array.of(1),
    issuer: encodeName([['CN', 'Lab CA']]),
    subject: encodeName([['CN', 'wiki.lab']]),
    from: now,
    until: now + 3_600_000,
    publicKey: ed25519PublicKey(new Uint8Array(32).fill(6)),
    extensions: [],
    ...changes,
  });
}

/**
 * Encodes an unsigned revocation list with a CRL number.
 * @param serials the revoked serial numbers.
 */
export function encodeRevocationList(
  issuer: Uint8Array,
  from: number,
  until: number,
  serials: readonly Uint8Array[],
): Uint8Array {
  const rows = serials.map((serial) => der(TAG.sequence, derInteger(serial), encodeTime(from)));
  const number = der(TAG.integer, Uint8Array.of(1));
  const extensions = encodeExtensions([{ id: '2.5.29.20', critical: false, value: number }]);
  return der(
    TAG.sequence,
    ...[derInteger(Uint8Array.of(1)), ED25519, issuer, encodeTime(from), encodeTime(until)],
    ...(rows.length === 0 ? [] : [der(TAG.sequence, ...rows)]),
    der(contextConstructed(0), extensions),
  );
}
