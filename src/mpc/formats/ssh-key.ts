/**
 * SSH public key encoding (RFC 4253 §6.6, RFC 8709 §4), certificate types and fingerprints.
 * @module
 */
import { createHash } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { SshReader, SshWriter } from './ssh-wire.ts';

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

/** Encodes an Ed25519 public key in the SSH wire format. */
export const sshKeyBlob = (publicKey: Uint8Array): Uint8Array =>
  new SshWriter().string('ssh-ed25519').string(publicKey).bytes();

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

/** Formats a fingerprint as `ssh-keygen -l` does: `SHA256:` and 43 base64 characters. */
export function sshFingerprint(blob: Uint8Array): string {
  const hash = createHash('sha256').update(plainKey(blob)).digest('base64');
  return `SHA256:${hash.replace(/=+$/, '')}`;
}

/** Whether an SSH public key, or the certified key in a certificate, is this Ed25519 key. */
export const isSshKeyOf = (blob: Uint8Array, publicKey: Uint8Array): boolean =>
  equalBytes(plainKey(blob), sshKeyBlob(publicKey));
