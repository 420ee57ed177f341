/**
 * The messages of the SSH agent protocol (RFC 9987) that bzzz knows, and the extension by which
 * OpenSSH says what a connection is for (PROTOCOL.agent of OpenSSH, section 1). Pure.
 * @module
 */
import type { AgentRequestType } from '../../base/budgets.ts';
import { sshFingerprint, sshKeyBlob } from '../../mpc/formats/ssh-key.ts';
import { SshReader, SshWriter } from '../../mpc/formats/ssh-wire.ts';

/** RFC 9987, section 6.1. */
const TYPE = {
  failure: 5,
  success: 6,
  list: 11,
  listed: 12,
  sign: 13,
  signed: 14,
  extension: 27,
} as const;

/** What somebody wanted who sent one of these types, in words for the log. */
const CHANGES: ReadonlyMap<number, string> = new Map([
  [17, 'to add a key'],
  [18, 'to remove a key'],
  [19, 'to remove all keys'],
  [20, 'to add a key of a smartcard'],
  [21, 'to remove a key of a smartcard'],
  [22, 'to lock the agent'],
  [23, 'to unlock the agent'],
  [25, 'to add a key'],
  [26, 'to add a key of a smartcard'],
]);

const BIND = 'session-bind@openssh.com';
const KEY_TYPE = 'ssh-ed25519';

/** What a client asks for. */
export type AgentRequest =
  | { readonly ask: 'list' }
  /** @property key the public key as SSH writes it. */
  | { readonly ask: 'sign'; readonly key: Uint8Array; readonly data: Uint8Array }
  /**
   * From now on the connection serves an SSH session, directly or forwarded.
   * @property server the fingerprint of the server's host key.
   */
  | { readonly ask: 'bind'; readonly server: string }
  /** @property what is undefined for what no client expects to work. */
  | { readonly ask: 'other'; readonly what: string | undefined };

/** The row of the budget table for a frame, from its first byte alone. */
export function requestType(frame: Uint8Array): AgentRequestType {
  const types = ['list', 'sign', 'extension'] as const;
  return types.find((type) => TYPE[type] === frame[0]) ?? 'other';
}

/** Reads a frame. Whatever makes no sense is `other`, which is answered with a failure. */
export function readRequest(frame: Uint8Array): AgentRequest {
  const reader = new SshReader(frame);
  const type = reader.u8();
  if (type === TYPE.list) return { ask: 'list' };
  if (type === TYPE.sign) {
    const [key, data, _flags] = [reader.string(), reader.string(), reader.u32()];
    // The flags choose among the hashes of RSA.
    if (reader.complete) return { ask: 'sign', key, data: new Uint8Array(data) };
  }
  // The server's signature is not verified: a bind only restricts the connection and reorders keys.
  if (type === TYPE.extension && reader.text() === BIND) {
    return { ask: 'bind', server: sshFingerprint(reader.string()) };
  }
  return { ask: 'other', what: CHANGES.get(type) };
}

export const FAILURE: Uint8Array = Uint8Array.of(TYPE.failure);
export const SUCCESS: Uint8Array = Uint8Array.of(TYPE.success);

/** Answers `list`. @param keys each with the comment that `ssh-add -l` shows. */
export function listAnswer(
  keys: readonly { readonly publicKey: Uint8Array; readonly name: string }[],
): Uint8Array {
  const writer = new SshWriter().u8(TYPE.listed).u32(keys.length);
  for (const { publicKey, name } of keys) writer.string(sshKeyBlob(publicKey)).string(name);
  return writer.bytes();
}

/** Answers `sign`. @param signature 64 bytes of Ed25519 (RFC 8709, section 6). */
export function signAnswer(signature: Uint8Array): Uint8Array {
  const blob = new SshWriter().string(KEY_TYPE).string(signature).bytes();
  return new SshWriter().u8(TYPE.signed).string(blob).bytes();
}
