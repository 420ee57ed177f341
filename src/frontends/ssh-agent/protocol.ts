/**
 * Encodes and decodes the supported messages of the SSH agent protocol (RFC 9987), and OpenSSH's
 * session-bind extension (PROTOCOL.agent, section 1). Pure.
 * @module
 */
import { IDENTIFY_EXTENSION } from '../../auth/credentials/agent-keys.ts';
import type { AgentRequestType } from '../../base/budgets.ts';
import { SshReader, SshWriter } from '../../base/ssh-wire.ts';
import {
  SSH_ED25519,
  sshFingerprint,
  sshKeyBlob,
  sshSignatureBlob,
} from '../../formats/ssh-key.ts';

/** Message numbers (RFC 9987, section 6.1). */
const TYPE = {
  failure: 5,
  success: 6,
  list: 11,
  listed: 12,
  sign: 13,
  signed: 14,
  extension: 27,
} as const;

/** The unsupported requests that would change the agent, with descriptions for the refusal. */
const CHANGES: ReadonlyMap<number, string> = new Map([
  [17, 'to add a key'],
  [18, 'to remove a key'],
  [19, 'to remove all keys'],
  [20, 'to add a smart card key'],
  [21, 'to remove a smart card key'],
  [22, 'to lock the agent'],
  [23, 'to unlock the agent'],
  [25, 'to add a key'],
  [26, 'to add a smart card key'],
]);

const BIND = 'session-bind@openssh.com';

export type AgentRequest =
  | { readonly type: 'list' }
  /** `key` is the public key in SSH wire format. */
  | { readonly type: 'sign'; readonly key: Uint8Array; readonly data: Uint8Array }
  /**
   * Binds the connection to an SSH session, direct or forwarded. `server` is the fingerprint of the
   * server's host key.
   */
  | { readonly type: 'bind'; readonly server: string }
  /** `bzzz login` asks whether this is an agent of bzzz, whose keys it must not use. */
  | { readonly type: 'identify' }
  /** `description` is undefined for unknown and malformed requests. */
  | { readonly type: 'other'; readonly description: string | undefined };

/**
 * Classifies a frame by its first byte, so that size and rate limits can be applied before
 * decoding.
 */
export function requestType(frame: Uint8Array): AgentRequestType {
  const types = ['list', 'sign', 'extension'] as const;
  return types.find((type) => TYPE[type] === frame[0]) ?? 'other';
}

/** Decodes a frame. Unknown and malformed requests have the type `other`. */
export function decodeRequest(frame: Uint8Array): AgentRequest {
  const reader = new SshReader(frame);
  const type = reader.u8();
  if (type === TYPE.list) return { type: 'list' };
  if (type === TYPE.sign) {
    const [key, data, _flags] = [reader.string(), reader.string(), reader.u32()];
    // The flags only select a hash for RSA keys.
    if (reader.complete) return { type: 'sign', key, data: new Uint8Array(data) };
  }
  const extension = type === TYPE.extension ? reader.text() : undefined;
  if (extension === IDENTIFY_EXTENSION) return { type: 'identify' };
  // The server's signature need not be verified, because a false bind gains nothing. It only
  // restricts the connection and changes the order of the listed keys.
  if (extension === BIND) {
    return { type: 'bind', server: sshFingerprint(reader.string()) };
  }
  return { type: 'other', description: CHANGES.get(type) };
}

export const FAILURE: Uint8Array = Uint8Array.of(TYPE.failure);
export const SUCCESS: Uint8Array = Uint8Array.of(TYPE.success);

/** SSH_AGENT_IDENTITIES_ANSWER. Each key's name is the comment that `ssh-add -l` shows. */
export function encodeIdentities(
  keys: readonly { readonly publicKey: Uint8Array; readonly name: string }[],
): Uint8Array {
  const writer = new SshWriter().u8(TYPE.listed).u32(keys.length);
  for (const { publicKey, name } of keys) writer.string(sshKeyBlob(publicKey)).string(name);
  return writer.bytes();
}

/**
 * SSH_AGENT_SIGN_RESPONSE.
 * @param signature the 64 bytes of a raw signature.
 */
export function encodeSignature(signature: Uint8Array, keyType: string = SSH_ED25519): Uint8Array {
  return new SshWriter().u8(TYPE.signed).string(sshSignatureBlob(keyType, signature)).bytes();
}
