/** Builds ssh-agent requests and the payloads to sign, in OpenSSH's formats. */
import { SshWriter } from '../../../src/base/ssh-wire.ts';

export const KEY = new Uint8Array(32).fill(7);
export const HOST = new Uint8Array(32).fill(8);

export const blob = (publicKey = KEY): Uint8Array =>
  new SshWriter().string('ssh-ed25519').string(publicKey).bytes();

export const LIST = Uint8Array.of(11);

export const signing = (data: Uint8Array, key = blob(), flags = 0): Uint8Array =>
  new SshWriter().u8(13).string(key).string(data).u32(flags).bytes();

export const bind = (isForwarded: boolean): Uint8Array =>
  new SshWriter()
    .u8(27)
    .string('session-bind@openssh.com')
    .string(blob(HOST))
    .string(new Uint8Array(32))
    .string(new Uint8Array(83))
    .u8(isForwarded ? 1 : 0)
    .bytes();

/** RFC 4252, section 7, with the host key that OpenSSH adds. */
export const login = (user = 'deploy', key = blob()): Uint8Array =>
  new SshWriter()
    .string(new Uint8Array(32).fill(3))
    .u8(50)
    .string(user)
    .string('ssh-connection')
    .string('publickey-hostbound-v00@openssh.com')
    .u8(1)
    .string('ssh-ed25519')
    .string(key)
    .string(blob(HOST))
    .bytes();

/** A login without the host key, as every client but OpenSSH signs it. */
export const plainLogin = (): Uint8Array =>
  new SshWriter()
    .string(new Uint8Array(32).fill(3))
    .u8(50)
    .string('deploy')
    .string('ssh-connection')
    .string('publickey')
    .u8(1)
    .string('ssh-ed25519')
    .string(blob())
    .bytes();

/**
 * The signed part of a user certificate for `deploy`.
 * @param key the fields of the public key.
 */
export function certificate(type: string, ...key: readonly Uint8Array[]): Uint8Array {
  const writer = new SshWriter().string(type).string(new Uint8Array(32).fill(4));
  for (const part of key) writer.string(part);
  return writer
    .u64(1n)
    .u32(1)
    .string('guest')
    .strings(['deploy'])
    .u64(0n)
    .u64(2_000_000_000n)
    .strings([])
    .strings([])
    .string('')
    .string(blob())
    .bytes();
}

/** The payload that `ssh-keygen -Y sign` signs. */
export const fileHash = (namespace = 'git'): Uint8Array =>
  new SshWriter()
    .raw('SSHSIG')
    .string(namespace)
    .string('')
    .string('sha512')
    .string(new Uint8Array(64).fill(5))
    .bytes();
