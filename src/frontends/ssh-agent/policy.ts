/**
 * The ssh-agent's policy: which keys it lists and which messages it signs. Pure.
 *
 * | connection | lists | signs |
 * | --- | --- | --- |
 * | unbound | all offered keys | logins, certificates and file signatures, as the key allows |
 * | bound to an SSH session | login keys | logins |
 *
 * `ssh` binds a connection (session-bind@openssh.com) before it lists keys, and when it forwards
 * the agent to another host. A bound connection may sign only logins, because otherwise root on
 * that other host could issue itself a certificate. It lists only login keys because a server
 * counts each unknown key as a failed login, and disconnects at the sixth.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { parseMessage } from '../../formats/parse-message.ts';
import {
  SSH_ED25519,
  SSH_P256,
  sshKeyBlob,
  sshKeyType,
  unknownCertificateType,
} from '../../formats/ssh-key.ts';
import { decode as decodeLogin } from '../../formats/ssh-login.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import { type OfferedKey, SSH_FORMATS, type SshFormat } from './offered-keys.ts';
import { type AgentRequest, encodeSignature, FAILURE } from './protocol.ts';

/** The timeout for signing a login. sshd disconnects after 120 s. */
const LOGIN_MS = 110_000;
/**
 * The timeout for signing a certificate or a file, which leaves time for users to approve.
 */
const OTHER_MS = 600_000;

/** A sign request. The key and the parsed message are absent if the key is not offered. */
export interface SignAttempt {
  readonly message: Uint8Array;
  readonly key?: OfferedKey;
  readonly parsed?: ParsedMessage;
}

export type Decision =
  | { readonly action: 'list'; readonly keys: readonly OfferedKey[] }
  | { readonly action: 'bind' | 'identify' }
  | ({ readonly action: 'sign'; readonly timeoutMs: number } & Required<SignAttempt>)
  | {
      readonly action: 'refuse';
      /**
       * The reason to report to the operator. Undefined for requests that clients expect to fail.
       */
      readonly reason: string | undefined;
      /** Absent unless it was a sign request. */
      readonly attempt?: SignAttempt;
    };

const isLogin = ({ formats }: OfferedKey): boolean => formats.includes('ssh-login');

/** @param keys the keys that the agent offers. */
export function decide(
  request: AgentRequest,
  isBound: boolean,
  keys: readonly OfferedKey[],
): Decision {
  if (request.type === 'bind' || request.type === 'identify') return { action: request.type };
  if (request.type === 'list')
    return { action: 'list', keys: isBound ? keys.filter(isLogin) : keys };
  if (request.type === 'sign') return decideSign(request, isBound, keys);
  const { description } = request;
  const reason =
    description === undefined
      ? undefined
      : `unsupported request ${description}; manage keys with \`bzzz key create\` and \`bzzz key retire\``;
  return { action: 'refuse', reason };
}

function decideSign(
  { key: wanted, data: message }: Extract<AgentRequest, { readonly type: 'sign' }>,
  isBound: boolean,
  keys: readonly OfferedKey[],
): Decision {
  const key = keys.find(({ publicKey }) => equalBytes(sshKeyBlob(publicKey), wanted));
  if (key === undefined) {
    const reason = 'the agent does not offer this key; run `ssh-add -l` to list the available keys';
    return { action: 'refuse', reason, attempt: { message } };
  }
  const suite = sshKeyType(key.publicKey) === SSH_P256 ? 'ecdsa-p256' : 'ed25519';
  const parsed = parseMessage({ message, suite, groupKey: key.publicKey });
  const attempt = { message, key, parsed };
  const form = SSH_FORMATS.find((one) => one === parsed.form);
  const reason =
    form === undefined ? unknownFormatReason(message) : refusalReason(form, isBound, key);
  if (reason !== undefined) return { action: 'refuse', reason, attempt };
  return { action: 'sign', ...attempt, timeoutMs: form === 'ssh-login' ? LOGIN_MS : OTHER_MS };
}

function unknownFormatReason(message: Uint8Array): string {
  const type = unknownCertificateType(message);
  return type === undefined
    ? 'the message is not in a recognized SSH format'
    : `this version of bzzz does not support certificates of type ${type}; upgrade bzzz or certify a different type of key`;
}

function refusalReason(form: SshFormat, isBound: boolean, key: OfferedKey): string | undefined {
  if (isBound && form !== 'ssh-login')
    return 'a forwarded agent connection can be used only for logins';
  return key.formats.includes(form)
    ? undefined
    : `the signing rules of key ${key.name} do not allow ${form}`;
}

/** Well-formed, but invalid for every cluster key. */
const invalidSignature = (algorithm: string): Uint8Array =>
  encodeSignature(new Uint8Array(64), algorithm === SSH_P256 ? SSH_P256 : SSH_ED25519);

/** What a client has sent on its connection so far. */
export interface ClientState {
  hasListed: boolean;
  /** The server's host key fingerprint from the latest session-bind. Undefined while unbound. */
  server: string | undefined;
}

/**
 * The response to a request that was refused or failed: normally SSH_AGENT_FAILURE.
 *
 * Paramiko signs a login with each listed key in turn, without asking the server first, and drops
 * its SSH connection at the agent's first failure. A single key that refuses to sign would break
 * all its logins. Clients that behave like Paramiko therefore get an invalid signature instead. The
 * server rejects that as it does any wrong key, and the client goes on to its next key or to a
 * password.
 */
export function refusalResponse(
  request: AgentRequest,
  { hasListed, server }: ClientState,
): Uint8Array {
  if (request.type !== 'sign' || !hasListed || server !== undefined) return FAILURE;
  const login = decodeLogin(request.data);
  return login !== undefined && login.host === undefined
    ? invalidSignature(login.algorithm)
    : FAILURE;
}
