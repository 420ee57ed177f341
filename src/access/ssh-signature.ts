/**
 * Signatures by users' SSH keys, as `ssh-keygen -Y sign` makes them (OpenSSH, PROTOCOL.sshsig),
 * without the armor. It verifies Ed25519, ECDSA and RSA keys, and security keys (PROTOCOL.u2f).
 * @module
 */
import { createHash, createPublicKey, type KeyObject, verify } from 'node:crypto';
import { sha256 } from '../base/bytes.ts';
import {
  decodeSshSignature,
  encodeSshSig,
  encodeSshSignature,
  keyFingerprint,
} from '../base/ssh-signature.ts';
import { SshReader, SshWriter } from '../base/ssh-wire.ts';
import { ed25519PublicKey, type SigningKey } from './ed25519.ts';
import { ACCESS_LIMITS } from './types.ts';

/** Each kind of object has its own namespace, so one cannot be passed off as another. */
export type Namespace = 'list@bzzz' | 'delegation@bzzz';

export const SUPPORTED_SSH_KEYS =
  'Ed25519, ECDSA, RSA with 2,048 to 8,192 bits, ed25519-sk and ecdsa-sk';

const ED25519 = 'ssh-ed25519';
const P256 = { name: 'nistp256', crv: 'P-256', hash: 'sha256', size: 32 };
const CURVES = new Map([
  ['ecdsa-sha2-nistp256', P256],
  ['sk-ecdsa-sha2-nistp256@openssh.com', P256],
  ['ecdsa-sha2-nistp384', { name: 'nistp384', crv: 'P-384', hash: 'sha384', size: 48 }],
  ['ecdsa-sha2-nistp521', { name: 'nistp521', crv: 'P-521', hash: 'sha512', size: 66 }],
]);
/** The algorithm `ssh-rsa` uses SHA-1, and is not allowed in SSH signatures. */
const RSA_HASHES = new Map([
  ['rsa-sha2-256', 'sha256'],
  ['rsa-sha2-512', 'sha512'],
]);
/** The flag with which a security key reports a touch. sshd requires it by default too. */
const USER_PRESENT = 0x01;

interface PublicKey {
  readonly type: string;
  readonly key: KeyObject;
  /** Set for a security key. */
  readonly application: Uint8Array | undefined;
}

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

function readKeyFields(type: string, reader: SshReader): KeyObject | undefined {
  if (type === ED25519 || type === 'sk-ssh-ed25519@openssh.com')
    return ed25519PublicKey(reader.string());
  if (type === 'ssh-rsa') {
    const [e, n] = [base64url(reader.string()), base64url(reader.string())];
    const key = createPublicKey({ format: 'jwk', key: { kty: 'RSA', e, n } });
    const { modulusLength: bits = 0, publicExponent = 0n } = key.asymmetricKeyDetails ?? {};
    // A large exponent would let anyone make verification slow.
    const isSane = publicExponent >= 3n && publicExponent < 2n ** 32n;
    return isSane && bits >= 2_048 && bits <= 8_192 ? key : undefined;
  }
  const curve = CURVES.get(type);
  const [name, point] = [reader.text(), reader.string()];
  if (curve?.name !== name || point[0] !== 4 || point.length !== 1 + 2 * curve.size)
    return undefined;
  const x = base64url(point.subarray(1, 1 + curve.size));
  const y = base64url(point.subarray(1 + curve.size));
  return createPublicKey({ format: 'jwk', key: { kty: 'EC', crv: curve.crv, x, y } });
}

function readPublicKey(blob: Uint8Array): PublicKey | undefined {
  const reader = new SshReader(blob);
  const type = reader.text();
  try {
    const key = readKeyFields(type, reader);
    const application = type.startsWith('sk-') ? reader.string() : undefined;
    return key !== undefined && reader.complete ? { type, key, application } : undefined;
  } catch {
    return undefined; // OpenSSL rejected the key
  }
}

/** Whether a public key, in the SSH wire format, can be a credential. */
export const isSupportedSshKey = (blob: Uint8Array): boolean => readPublicKey(blob) !== undefined;

function isValid(
  { type, key, application }: PublicKey,
  message: Uint8Array,
  blob: Uint8Array,
): boolean {
  const reader = new SshReader(blob);
  const [algorithm, value] = [reader.text(), reader.string()];
  let signed = message;
  if (application !== undefined) {
    const flagsAndCounter = reader.raw(5);
    if (((flagsAndCounter[0] ?? 0) & USER_PRESENT) === 0) return false;
    signed = Buffer.concat([sha256(application), flagsAndCounter, sha256(message)]);
  }
  if (!reader.complete) return false;
  if (type === 'ssh-rsa')
    return RSA_HASHES.has(algorithm) && verify(RSA_HASHES.get(algorithm), signed, key, value);
  if (algorithm !== type) return false;
  const curve = CURVES.get(type);
  if (curve === undefined) return verify(null, signed, key, value);
  const integers = new SshReader(value);
  const scalar = (): Uint8Array =>
    Buffer.concat([new Uint8Array(curve.size), integers.string()]).subarray(-curve.size);
  const raw = Buffer.concat([scalar(), scalar()]);
  return integers.complete && verify(curve.hash, signed, { key, dsaEncoding: 'ieee-p1363' }, raw);
}

const messageOf = (namespace: Namespace, hash: 'sha256' | 'sha512', content: Uint8Array) =>
  encodeSshSig({ namespace, hash, digest: createHash(hash).update(content).digest() });

/** Returns the fingerprint of the key that a signature names, without verifying anything. */
export function claimedSigner(signature: Uint8Array): string | undefined {
  const fields = decodeSshSignature(signature);
  return typeof fields === 'object' ? keyFingerprint(fields.key) : undefined;
}

/**
 * Restores the leading zeros of an RSA signature, as OpenSSH does before it verifies one. gpg-agent
 * omits them.
 */
export function paddedSignature(signature: Uint8Array): Uint8Array {
  const fields = decodeSshSignature(signature);
  if (typeof fields !== 'object') return signature;
  const [key, blob] = [new SshReader(fields.key), new SshReader(fields.signature)];
  const [type, _exponent, modulus] = [key.text(), key.string(), key.string()];
  const [algorithm, value] = [blob.text(), blob.string()];
  const missing = modulus.length - modulus.findIndex((byte) => byte !== 0) - value.length;
  if (type !== 'ssh-rsa' || !blob.complete || missing <= 0) return signature;
  const padded = Buffer.concat([new Uint8Array(missing), value]);
  const result = encodeSshSignature({
    ...fields,
    signature: new SshWriter().string(algorithm).string(padded).bytes(),
  });
  return result.length <= ACCESS_LIMITS.sshSignatureBytes ? result : signature;
}

/** Returns the fingerprint of the key that signed `content`, or undefined if none did. */
export function sshSigner(
  namespace: Namespace,
  content: Uint8Array,
  signature: Uint8Array,
): string | undefined {
  const fields = decodeSshSignature(paddedSignature(signature));
  if (typeof fields !== 'object' || fields.namespace !== namespace) return undefined;
  const { hash } = fields;
  const key = readPublicKey(fields.key);
  if (key === undefined || (hash !== 'sha256' && hash !== 'sha512')) return undefined;
  const message = messageOf(namespace, hash, content);
  return isValid(key, message, fields.signature) ? keyFingerprint(fields.key) : undefined;
}

const blobOf = (value: Uint8Array): Uint8Array =>
  new SshWriter().string(ED25519).string(value).bytes();

export const fingerprintOfKey = ({ publicKey }: SigningKey): string =>
  keyFingerprint(blobOf(publicKey));

/** Signs with a key in memory, such as that of a login file. */
export const sshSign = (namespace: Namespace, content: Uint8Array, key: SigningKey): Uint8Array =>
  encodeSshSignature({
    key: blobOf(key.publicKey),
    namespace,
    hash: 'sha512',
    signature: blobOf(key.sign(messageOf(namespace, 'sha512', content))),
  });
