/**
 * Strict parser for the message that an SSH client signs for public key authentication (RFC 4252
 * §7). With OpenSSH's host-bound method, the message also contains the server's host key, so that a
 * server cannot relay the signature to another server.
 * @module
 */
import { equalBytes } from '../base/bytes.ts';
import { SshReader, SshWriter } from '../base/ssh-wire.ts';
import { formatName, sanitizeName } from './display-text.ts';
import { isSshKeyOf, sshFingerprint } from './ssh-key.ts';
import type { MessageInput, ParsedMessage } from './types.ts';

/** SSH_MSG_USERAUTH_REQUEST (RFC 4252 §6). */
const USERAUTH_REQUEST = 50;
const HOST_BOUND = 'publickey-hostbound-v00@openssh.com';
/** Possible session id sizes: those of SHA-1, SHA-256, SHA-384 and SHA-512. */
const SESSION_SIZES: ReadonlySet<number> = new Set([20, 32, 48, 64]);

interface SshLogin {
  /** The session id, which is the hash of the connection's first key exchange. */
  readonly session: Uint8Array;
  readonly user: string;
  readonly algorithm: string;
  readonly key: Uint8Array;
  /** The server's host key, if the client used the host-bound method. */
  readonly host: Uint8Array | undefined;
}

function encodeSshLogin({ session, user, algorithm, key, host }: SshLogin): Uint8Array {
  const writer = new SshWriter()
    .string(session)
    .u8(USERAUTH_REQUEST)
    .string(user)
    .string('ssh-connection')
    .string(host === undefined ? 'publickey' : HOST_BOUND)
    .u8(1) // a signature follows
    .string(algorithm)
    .string(key);
  return (host === undefined ? writer : writer.string(host)).bytes();
}

/** Returns undefined unless re-encoding the result yields the same bytes. */
export function decode(message: Uint8Array): SshLogin | undefined {
  const reader = new SshReader(message);
  const session = reader.string();
  if (!SESSION_SIZES.has(session.length) || reader.u8() !== USERAUTH_REQUEST) return undefined;
  const user = reader.text();
  reader.text();
  const isBound = reader.text() === HOST_BOUND;
  reader.u8();
  const [algorithm, key] = [reader.text(), reader.string()];
  const login = { session, user, algorithm, key, host: isBound ? reader.string() : undefined };
  return reader.complete && equalBytes(encodeSshLogin(login), message) ? login : undefined;
}

export function parseSshLogin({ message, groupKey }: MessageInput): ParsedMessage | undefined {
  const login = decode(message);
  if (login === undefined) return undefined;
  const user = sanitizeName(login.user);
  const host = login.host === undefined ? null : sshFingerprint(login.host);
  const where = host === null ? '' : ` at host ${host}`;
  const keyNote = isSshKeyOf(login.key, groupKey) ? '' : ', with a different key';
  return {
    form: 'ssh-login',
    text: `SSH login as ${formatName(user, 60)}${where}${keyNote}`,
    fields: { user, host, key: sshFingerprint(login.key) },
  };
}
