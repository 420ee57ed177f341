/**
 * SSH encodings of public keys and signatures (RFC 4253 §6.6, RFC 8709, RFC 5656 §3.1), certificate
 * types and fingerprints.
 *
 * A `publicKey` in this file is in its suite's encoding. The length tells the two supported types
 * apart: an Ed25519 key has 32 bytes, and a compressed P-256 point has 33.
 * @module
 */

import { equalBytes } from '../base/bytes.ts';
import { keyFingerprint } from '../base/ssh-signature.ts';
import { SshReader, SshWriter } from '../base/ssh-wire.ts';
import { DerReader, derInteger } from './der.ts';
import { compressedPoint, uncompressedPoint } from './ecdsa-public-key.ts';

/**
 * Each key type, with the number of strings that follow its name in a public key. The third element
 * is the certificate type's name, if that does not end in `-cert-v01@openssh.com`.
 */
const KEY_TYPES: readonly (readonly [type: string, parts: number, certificate?: string])[] = [
  ['ssh-ed25519', 1],
  ['ssh-rsa', 2],
  ['ssh-dss', 4],
  ['ecdsa-sha2-nistp256', 2],
  ['ecdsa-sha2-nistp384', 2],
  ['ecdsa-sha2-nistp521', 2],
  ['sk-ssh-ed25519@openssh.com', 2],
  ['sk-ecdsa-sha2-nistp256@openssh.com', 3],
  // OpenSSH has used both of the next two names. The ML-DSA key and the Ed25519 key are encoded
  // together in one string (ssh-mldsa-eddsa.c).
  ['ssh-mldsa44-ed25519@openssh.com', 1],
  ['ssh-mldsa44-ed25519', 1, 'ssh-mldsa44-ed25519-cert'],
];

interface CertifiedType {
  /** Type of the certified key. */
  readonly type: string;
  readonly parts: number;
}

/** The known certificate types, keyed by name, such as `ssh-ed25519-cert-v01@openssh.com`. */
export const CERTIFICATE_TYPES: ReadonlyMap<string, CertifiedType> = new Map(
  KEY_TYPES.map(([type, parts, certificate]) => [
    certificate ?? `${type.replace('@openssh.com', '')}-cert-v01@openssh.com`,
    { type, parts },
  ]),
);

/**
 * If the message is a certificate of a type that this release cannot parse, returns that type.
 *
 * bzzz never treats such a message as an SSH certificate. The principals and the validity period
 * come after the certified key, whose layout depends on the type. If the signers guessed the
 * layout, they could check their signing rules against different bytes than an SSH server reads.
 */
export function unknownCertificateType(message: Uint8Array): string | undefined {
  const type = new SshReader(message).text();
  // Algorithm names are at most 64 printable ASCII characters (RFC 4251 §6).
  const isCertificate = /^[!-~]{1,64}$/.test(type) && type.includes('-cert');
  return isCertificate && !CERTIFICATE_TYPES.has(type) ? type : undefined;
}

export const SSH_ED25519 = 'ssh-ed25519';
export const SSH_P256 = 'ecdsa-sha2-nistp256';

export const sshKeyType = (publicKey: Uint8Array): string =>
  publicKey.length === 33 ? SSH_P256 : SSH_ED25519;

/** Encodes a public key in the SSH wire format. */
export function sshKeyBlob(publicKey: Uint8Array): Uint8Array {
  const type = sshKeyType(publicKey);
  const writer = new SshWriter().string(type);
  if (type === SSH_ED25519) return writer.string(publicKey).bytes();
  return writer.string('nistp256').string(uncompressedPoint('ecdsa-p256', publicKey)).bytes();
}

/** The inverse of {@link sshKeyBlob}. Returns undefined for a damaged key or another type. */
export function readSshKeyBlob(blob: Uint8Array): Uint8Array | undefined {
  const reader = new SshReader(blob);
  const [type, first] = [reader.text(), reader.string()];
  if (type === SSH_ED25519) return reader.complete && first.length === 32 ? first : undefined;
  // The uncompressed point is the byte 4, x and y.
  const point = reader.string();
  const publicKey = compressedPoint(point.subarray(1, 33), point.subarray(33));
  try {
    return point.length === 65 && equalBytes(sshKeyBlob(publicKey), blob) ? publicKey : undefined;
  } catch {
    return undefined; // the point is not on the curve
  }
}

/** A positive mpint (RFC 4251 §5) has the same content as a DER integer. */
const mpint = (value: Uint8Array): Uint8Array => new DerReader(derInteger(value)).any().content;

/**
 * Encodes a signature in the SSH wire format.
 * @param signature 64 bytes. For P-256, they are r and s.
 */
export function sshSignatureBlob(type: string, signature: Uint8Array): Uint8Array {
  const writer = new SshWriter().string(type);
  if (type !== SSH_P256) return writer.string(signature).bytes();
  return writer.strings([signature.subarray(0, 32), signature.subarray(32)].map(mpint)).bytes();
}

/** The inverse of {@link sshSignatureBlob}. Returns undefined for a damaged signature. */
export function readSshSignatureBlob(type: string, blob: Uint8Array): Uint8Array | undefined {
  const reader = new SshReader(blob);
  reader.text();
  const value = reader.string();
  const integers = new SshReader(value);
  const scalar = (): Uint8Array =>
    Buffer.concat([new Uint8Array(32), integers.string()]).subarray(-32);
  const signature = type === SSH_P256 ? Buffer.concat([scalar(), scalar()]) : value;
  const isCanonical =
    signature.length === 64 && equalBytes(sshSignatureBlob(type, signature), blob);
  return isCanonical ? signature : undefined;
}

/** Extracts the certified key from a certificate. Returns a plain key unchanged. */
function plainKey(blob: Uint8Array): Uint8Array {
  const reader = new SshReader(blob);
  const certified = CERTIFICATE_TYPES.get(reader.text());
  if (certified === undefined) return blob;
  reader.string(); // the certificate's nonce
  const writer = new SshWriter().string(certified.type);
  for (let i = 0; i < certified.parts; i++) writer.string(reader.string());
  return writer.bytes();
}

/** The fingerprint of a key, or of the certified key in a certificate. */
export const sshFingerprint = (blob: Uint8Array): string => keyFingerprint(plainKey(blob));

/** Whether an SSH public key, or the certified key in a certificate, is this key. */
export const isSshKeyOf = (blob: Uint8Array, publicKey: Uint8Array): boolean =>
  equalBytes(plainKey(blob), sshKeyBlob(publicKey));
