/**
 * Reads and writes OpenSSH signature files (`ssh-keygen -Y`, PROTOCOL.sshsig) and reads public key
 * lines as in `authorized_keys` (RFC 4253 §6.6), for Ed25519 and P-256 keys.
 * @module
 */

import { decodeSshSignature, encodeSshSignature } from '../../base/ssh-signature.ts';
import { SshReader } from '../../base/ssh-wire.ts';
import {
  readSshKeyBlob,
  readSshSignatureBlob,
  SSH_ED25519,
  SSH_P256,
  sshKeyBlob,
  sshKeyType,
  sshSignatureBlob,
} from '../ssh-key.ts';
import { base64Lines, fromBase64, readArmour } from './armour.ts';
import type { PlainKey, SshSignature, Unsupported } from './types.ts';

const LABEL = 'SSH SIGNATURE';
const KEY_TYPES: readonly string[] = [SSH_ED25519, SSH_P256];
/** The namespace that ssh-keygen(1) suggests for file signatures. */
export const NAMESPACE = 'file';
/** The line width that `ssh-keygen` uses. */
const LINE_WIDTH = 70;

/**
 * Builds the file that `ssh-keygen -Y verify` reads.
 * @param signature the signature over `encodeSshSig` of the namespace and the file's SHA-512.
 */
export function sshSignatureText(
  publicKey: Uint8Array,
  namespace: string,
  signature: Uint8Array,
): string {
  const blob = encodeSshSignature({
    key: sshKeyBlob(publicKey),
    namespace,
    hash: 'sha512',
    signature: sshSignatureBlob(sshKeyType(publicKey), signature),
  });
  return `-----BEGIN ${LABEL}-----\n${base64Lines(blob, LINE_WIDTH)}-----END ${LABEL}-----\n`;
}

/**
 * Parses the first signature, as ssh-keygen does.
 * @returns undefined if it is missing or damaged.
 */
export function readSshSignature(text: string): SshSignature | Unsupported | undefined {
  const [first, ...others] = readArmour(text).blocks.filter(({ label }) => label === LABEL);
  const fields = decodeSshSignature(first?.bytes ?? new Uint8Array());
  if (fields === undefined) return undefined;
  if (typeof fields === 'number')
    return { unsupported: `SSH signature version ${fields} is not supported` };
  const { key, namespace, hash, signature: signed } = fields;
  const type = new SshReader(key).text();
  if (type === '') return undefined;
  if (!KEY_TYPES.includes(type))
    return { unsupported: `the signing key has an unsupported type: ${type}` };
  const [publicKey, signature] = [readSshKeyBlob(key), readSshSignatureBlob(type, signed)];
  if (publicKey === undefined || signature === undefined || namespace === '') return undefined;
  if (hash !== 'sha512' && hash !== 'sha256')
    return { unsupported: `the signature uses unsupported hash algorithm ${hash}` };
  return { form: 'ssh', publicKey, namespace, hash, signature, hasMore: others.length > 0 };
}

/**
 * Parses a line such as `ssh-ed25519 AAAA… comment`.
 * @returns the key, the type name if it is unsupported, or undefined if it is damaged.
 */
export function readSshKey(line: string): PlainKey | string | undefined {
  const [type = '', base64 = ''] = line.trim().split(/[ \t]+/);
  if (!KEY_TYPES.includes(type)) return type;
  const publicKey = readSshKeyBlob(fromBase64(base64) ?? new Uint8Array());
  return publicKey !== undefined && sshKeyType(publicKey) === type ? { publicKey } : undefined;
}
