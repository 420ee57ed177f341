/**
 * Decodes, verifies and encodes complete certificates, certificate signing requests and revocation
 * lists. Input may be DER, PEM or bare base64, and certificates may be in a PKCS #7 bundle. PEM may
 * have CRLF line endings, a byte order mark, UTF-16, surrounding text and blocks of other types.
 * A `path` only names the input in errors.
 * @module
 */

import { constants, createPublicKey, KeyObject, verify } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import {
  contextConstructed,
  DerReader,
  der,
  oidText,
  readSequence,
  TAG,
} from '../../formats/der.ts';
import { armourText, base64Lines, fromBase64, readArmour } from '../../formats/files/armour.ts';
import { fileKind } from '../../formats/files/file-kind.ts';
import { readCertificate } from '../../formats/x509-cert.ts';
import type { Certificate } from '../../formats/x509-parts.ts';

/** The PEM label of each kind of file (RFC 7468). */
export const LABELS = {
  certificate: 'CERTIFICATE',
  'certificate signing request': 'CERTIFICATE REQUEST',
  'revocation list': 'X509 CRL',
} as const;
export type Kind = keyof typeof LABELS;

/** The labels that Java, Windows and OpenSSL also write. */
const OTHER_LABELS: Readonly<Record<Kind, readonly string[]>> = {
  certificate: ['X509 CERTIFICATE', 'TRUSTED CERTIFICATE', 'PKCS7', 'CMS'],
  'certificate signing request': ['NEW CERTIFICATE REQUEST'],
  'revocation list': [],
};

/** The outer structure that all three kinds share. */
export interface Signed {
  readonly encoded: Uint8Array;
  /** The signed part. */
  readonly body: Uint8Array;
  /** The content of the AlgorithmIdentifier. */
  readonly algorithm: Uint8Array;
  readonly signature: Uint8Array;
}

export function readSigned(encoded: Uint8Array | undefined): Signed | undefined {
  const [body, algorithm, signature] = (encoded && readSequence(encoded, 3)) ?? [];
  if (encoded === undefined || body === undefined || algorithm === undefined) return undefined;
  if (signature?.tag !== TAG.bitString) return undefined;
  return {
    encoded,
    body: body.encoded,
    algorithm: algorithm.content,
    signature: signature.content.subarray(1),
  };
}

const SIGNED_DATA = '1.2.840.113549.1.7.2';

/** Returns the certificates in a PKCS #7 bundle (RFC 5652 §5.1), or undefined for other data. */
function bundledCertificates(encoded: Uint8Array): readonly Uint8Array[] | undefined {
  const [type, content] = readSequence(encoded, 2) ?? [];
  if (type?.tag !== TAG.oid || oidText(type.content) !== SIGNED_DATA) return undefined;
  const set = (content && readSequence(content.content, 6))?.[3];
  if (set?.tag !== contextConstructed(0)) return undefined;
  const all = readSequence(der(TAG.sequence, set.content), Number.POSITIVE_INFINITY);
  return all?.map((one) => one.encoded);
}

/**
 * Parses consecutive DER objects, which may be followed by a line break.
 * @returns undefined unless there is one, and all are well-formed.
 */
function readObjects(bytes: Uint8Array | undefined, kind: Kind): readonly Signed[] | undefined {
  if (bytes === undefined) return undefined;
  const reader = new DerReader(bytes);
  const found: (Signed | undefined)[] = [];
  let end = 0;
  while (reader.nextTag === TAG.sequence) {
    const { encoded } = reader.any();
    end += encoded.length;
    const bundled = kind === 'certificate' ? bundledCertificates(encoded) : undefined;
    for (const one of bundled ?? [encoded]) found.push(readSigned(one));
  }
  const isComplete = bytes.subarray(end).every((byte) => byte === 0x0a || byte === 0x0d);
  const isValid = isComplete && found.length > 0;
  return isValid && found.every((one) => one !== undefined) ? found : undefined;
}

export const invalidFile = (path: string, kind: Kind, why: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${path === '-' ? 'standard input' : path} is not a valid ${kind}`, {
    why,
    hint: `specify a ${kind} in PEM or DER format`,
  });

export const DAMAGED = 'the file is corrupt or truncated, or contains a different kind of data';

/**
 * Returns all objects of one kind in a file.
 * @throws BAD_USAGE if there is none, or one is damaged.
 */
function decodeAll(bytes: Uint8Array, path: string, kind: Kind): readonly Signed[] {
  const binary = readObjects(bytes, kind);
  if (binary !== undefined) return binary;
  const text = armourText(bytes);
  const { blocks } = readArmour(text);
  const bare = blocks.length === 0 ? readObjects(fromBase64(text), kind) : undefined;
  if (bare !== undefined) return bare;
  const labels = [LABELS[kind], ...OTHER_LABELS[kind]];
  const matching = blocks.filter(({ label }) => labels.includes(label));
  if (matching.length === 0) {
    const label = blocks[0]?.label;
    const why = label
      ? `the file contains ${label}`
      : `the file is ${fileKind(text, bytes.length)}`;
    throw invalidFile(path, kind, why);
  }
  return matching.flatMap(({ label, bytes: content }) => {
    // OpenSSL appends its trust settings to the certificate.
    const hasSettings = content !== undefined && label === 'TRUSTED CERTIFICATE';
    const objects = readObjects(hasSettings ? new DerReader(content).any().encoded : content, kind);
    if (objects === undefined) throw invalidFile(path, kind, DAMAGED);
    return objects;
  });
}

/** @throws BAD_USAGE unless the file has exactly one object of this kind. */
export function decodeOne(bytes: Uint8Array, path: string, kind: Kind): Signed {
  const [first, ...others] = decodeAll(bytes, path, kind);
  if (first !== undefined && others.length === 0) return first;
  throw new BzzzError('BAD_USAGE', `${path} contains more than one ${kind}`, {
    hint: `put each ${kind} in its own file`,
  });
}

export type SignedCertificate = Certificate & Signed;

/** Parses one certificate in DER. Returns undefined if it is malformed. */
export function readSignedCertificate(
  encoded: Uint8Array | undefined,
): SignedCertificate | undefined {
  const signed = readSigned(encoded);
  const certificate = signed && readCertificate(signed.body);
  return signed && certificate && { ...certificate, ...signed };
}

/** @throws BAD_USAGE unless there is a certificate, and all are well-formed. */
export function decodeCertificates(bytes: Uint8Array, path: string): readonly SignedCertificate[] {
  return decodeAll(bytes, path, 'certificate').map((signed) => {
    const certificate = readCertificate(signed.body);
    if (certificate === undefined) throw invalidFile(path, 'certificate', DAMAGED);
    return { ...certificate, ...signed };
  });
}

/**
 * The hash function of each signature algorithm, or null for EdDSA. SHA-1 is accepted because some
 * tools still sign requests with it, where the signature only proves possession of the key.
 */
const SIGNATURE_HASHES: ReadonlyMap<string, string | null> = new Map([
  ['1.2.840.113549.1.1.5', 'sha1'], // RSA
  ['1.2.840.113549.1.1.11', 'sha256'],
  ['1.2.840.113549.1.1.12', 'sha384'],
  ['1.2.840.113549.1.1.13', 'sha512'],
  ['1.2.840.113549.1.1.14', 'sha224'],
  ['2.16.840.1.101.3.4.3.14', 'sha3-256'],
  ['2.16.840.1.101.3.4.3.15', 'sha3-384'],
  ['2.16.840.1.101.3.4.3.16', 'sha3-512'],
  ['1.2.840.10045.4.1', 'sha1'], // ECDSA
  ['1.2.840.10045.4.3.1', 'sha224'],
  ['1.2.840.10045.4.3.2', 'sha256'],
  ['1.2.840.10045.4.3.3', 'sha384'],
  ['1.2.840.10045.4.3.4', 'sha512'],
  ['2.16.840.1.101.3.4.3.10', 'sha3-256'],
  ['2.16.840.1.101.3.4.3.11', 'sha3-384'],
  ['2.16.840.1.101.3.4.3.12', 'sha3-512'],
  ['1.3.101.112', null], // Ed25519
  ['1.3.101.113', null], // Ed448
]);
/** RSASSA-PSS names its hash function in the first of its parameters (RFC 4055 §3.1). */
const RSA_PSS = '1.2.840.113549.1.1.10';
const PSS_HASHES: ReadonlyMap<string, string> = new Map([
  ['2.16.840.1.101.3.4.2.1', 'sha256'],
  ['2.16.840.1.101.3.4.2.2', 'sha384'],
  ['2.16.840.1.101.3.4.2.3', 'sha512'],
]);

/** Throws unless OpenSSL can load the SubjectPublicKeyInfo. */
export const loadPublicKey = (info: Uint8Array): KeyObject =>
  createPublicKey({ key: Buffer.from(info), format: 'der', type: 'spki' });

/**
 * Checks the bytes of a certificate or list that its signature does not cover. Anyone could change
 * them, so that the signature still matches but clients reject the result.
 */
export function hasCanonicalWrapper({ encoded, body, signature }: Signed): boolean {
  const algorithm = readSequence(body, 10)?.find(({ tag }) => tag === TAG.sequence)?.encoded;
  const bits = der(TAG.bitString, Uint8Array.of(0), signature);
  return algorithm !== undefined && equalBytes(der(TAG.sequence, body, algorithm, bits), encoded);
}

/**
 * Returns why the signature is not valid, or undefined if it is.
 * @param publicKey a SubjectPublicKeyInfo.
 */
export function signatureProblem(
  signed: Signed,
  publicKey: Uint8Array | KeyObject,
): string | undefined {
  const algorithm = new DerReader(signed.algorithm);
  const id = oidText(algorithm.content(TAG.oid));
  const pssHash = (): string | undefined => {
    const path = [TAG.sequence, contextConstructed(0), TAG.sequence];
    const inner = path.reduce((reader, tag) => new DerReader(reader.content(tag)), algorithm);
    return PSS_HASHES.get(oidText(inner.content(TAG.oid)));
  };
  const hash = id === RSA_PSS ? pssHash() : SIGNATURE_HASHES.get(id);
  if (hash === undefined) return `the signature algorithm ${id} is not supported`;
  try {
    const key = publicKey instanceof KeyObject ? publicKey : loadPublicKey(publicKey);
    const padding = id === RSA_PSS ? { padding: constants.RSA_PKCS1_PSS_PADDING } : {};
    const isValid = verify(hash, signed.body, { key, ...padding }, signed.signature);
    return isValid ? undefined : 'the signature does not match';
  } catch {
    return 'the public key is damaged, or does not fit the signature algorithm';
  }
}

export const pemText = (kind: Kind, encoded: Uint8Array): string =>
  `-----BEGIN ${LABELS[kind]}-----\n${base64Lines(encoded, 64)}-----END ${LABELS[kind]}-----\n`;

export const pemChain = (certificates: readonly Uint8Array[]): string =>
  certificates.map((one) => pemText('certificate', one)).join('');

/** Returns the new content of a list's file, with the same encoding and any other PEM blocks. */
export function replaceList(before: Uint8Array | undefined, list: Uint8Array): Uint8Array {
  if (readObjects(before, 'revocation list') !== undefined) return list;
  const pem = pemText('revocation list', list);
  const text = armourText(before ?? new Uint8Array());
  // Text around a single block describes the old list, as in the output of `openssl crl -text`.
  if (readArmour(text).blocks.length < 2) return Buffer.from(pem);
  const block = /-----BEGIN X509 CRL-----.*?-----END X509 CRL-----/s;
  return Buffer.from(text.replace(block, pem.trimEnd()), 'latin1');
}
