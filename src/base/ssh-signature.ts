/**
 * The two binary structures of an SSH signature (OpenSSH, PROTOCOL.sshsig): the message that the key
 * signs, and the container inside a signature file. Neither depends on the type of the key.
 * @module
 */
import { createHash } from 'node:crypto';
import { SshReader, SshWriter } from './ssh-wire.ts';

export const SSHSIG_MAGIC = 'SSHSIG';
const VERSION = 1;

/** The fields that an SSH signature covers. */
export interface SshSignature {
  /** The signature's purpose: `git`, `file`, or a custom name that contains `@`. */
  readonly namespace: string;
  readonly hash: 'sha256' | 'sha512';
  readonly digest: Uint8Array;
}

/** The bytes to sign for an SSH signature. */
export const encodeSshSig = ({ namespace, hash, digest }: SshSignature): Uint8Array =>
  new SshWriter()
    .raw(SSHSIG_MAGIC)
    .string(namespace)
    .string('') // reserved
    .string(hash)
    .string(digest)
    .bytes();

/** The key and the signature are in the SSH wire format. */
interface Container {
  readonly key: Uint8Array;
  readonly namespace: string;
  readonly hash: string;
  readonly signature: Uint8Array;
}

export const encodeSshSignature = ({ key, namespace, hash, signature }: Container): Uint8Array =>
  new SshWriter()
    .raw(SSHSIG_MAGIC)
    .u32(VERSION)
    .string(key)
    .string(namespace)
    .string('') // reserved
    .string(hash)
    .string(signature)
    .bytes();

/** @returns the version number if it is unsupported, or undefined if the container is damaged. */
export function decodeSshSignature(bytes: Uint8Array): Container | number | undefined {
  const reader = new SshReader(bytes);
  if (Buffer.from(reader.raw(SSHSIG_MAGIC.length)).toString() !== SSHSIG_MAGIC) return undefined;
  const version = reader.u32();
  if (version !== VERSION) return version;
  const [key, namespace] = [reader.string(), reader.text()];
  reader.string(); // reserved
  const [hash, signature] = [reader.text(), reader.string()];
  return reader.complete ? { key, namespace, hash, signature } : undefined;
}

/** Formats a plain key's fingerprint as `ssh-keygen -l` does: `SHA256:` and 43 base64 characters. */
export const keyFingerprint = (key: Uint8Array): string =>
  `SHA256:${createHash('sha256').update(key).digest('base64').replace(/=+$/, '')}`;
