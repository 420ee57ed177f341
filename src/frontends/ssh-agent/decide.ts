/**
 * Decides what the agent does with a request. Pure.
 *
 * | connection | lists | signs |
 * | --- | --- | --- |
 * | new | all keys that it offers | what an SSH reader accepts and the key serves |
 * | bound to an SSH session | keys for logins | logins |
 *
 * `ssh` binds a connection before it lists keys, and when it forwards one to another host. Without
 * the second row, root on that host could make itself a certificate for ten years. And a server
 * counts each key that it does not know as a failed login, and stops at the sixth.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import { parseMessage } from '../../mpc/formats/parse-message.ts';
import { sshKeyBlob, unknownCertificateType } from '../../mpc/formats/ssh-key.ts';
import { decode as decodeLogin } from '../../mpc/formats/ssh-login.ts';
import type { ParsedMessage } from '../../mpc/formats/types.ts';
import { type OfferedKey, SSH_FORMS, type SshForm } from './offered.ts';
import { type AgentRequest, FAILURE, signAnswer } from './protocol.ts';

/** sshd hangs up after 120 s. */
const LOGIN_MS = 110_000;
/** For an operator to approve a certificate or a signature of a file. */
const OTHER_MS = 600_000;

/** What was to be signed, and by which key, as far as they are known. */
export interface Asked {
  readonly message: Uint8Array;
  readonly key?: OfferedKey;
  readonly reading?: ParsedMessage;
}

export type Decision =
  | { readonly do: 'list'; readonly keys: readonly OfferedKey[] }
  | { readonly do: 'bind' }
  | ({ readonly do: 'sign'; readonly timeoutMs: number } & Required<Asked>)
  | {
      readonly do: 'refuse';
      /** For people; undefined where no client expects anything else. */
      readonly reason: string | undefined;
      /** Absent if it was no signature. */
      readonly asked?: Asked;
    };

const isLogin = ({ forms }: OfferedKey): boolean => forms.includes('ssh-login');

/** @param keys those that the agent offers. */
export function decide(
  request: AgentRequest,
  isBound: boolean,
  keys: readonly OfferedKey[],
): Decision {
  if (request.ask === 'bind') return { do: 'bind' };
  if (request.ask === 'list') return { do: 'list', keys: isBound ? keys.filter(isLogin) : keys };
  if (request.ask === 'sign') return signing(request, isBound, keys);
  const { what } = request;
  const reason =
    what === undefined
      ? undefined
      : `a client asked ${what}; \`bzzz key create\` makes keys, \`bzzz key retire\` ends them`;
  return { do: 'refuse', reason };
}

function signing(
  { key: wanted, data: message }: Extract<AgentRequest, { readonly ask: 'sign' }>,
  isBound: boolean,
  keys: readonly OfferedKey[],
): Decision {
  const key = keys.find(({ publicKey }) => equalBytes(sshKeyBlob(publicKey), wanted));
  if (key === undefined) {
    const reason = 'this host offers no such key; `bzzz agent --json` lists those that it does';
    return { do: 'refuse', reason, asked: { message } };
  }
  const reading = parseMessage({ message, groupKey: key.publicKey });
  const asked = { message, key, reading };
  const form = SSH_FORMS.find((one) => one === reading.form);
  const reason = form === undefined ? whyUnreadable(message) : whyNot(form, isBound, key);
  if (reason !== undefined) return { do: 'refuse', reason, asked };
  return { do: 'sign', ...asked, timeoutMs: form === 'ssh-login' ? LOGIN_MS : OTHER_MS };
}

function whyUnreadable(message: Uint8Array): string {
  const type = unknownCertificateType(message);
  return type === undefined
    ? 'it is nothing that SSH signs'
    : `this version of bzzz cannot read certificates of type ${type}; update bzzz, or certify a key of another type`;
}

function whyNot(form: SshForm, isBound: boolean, key: OfferedKey): string | undefined {
  if (isBound && form !== 'ssh-login') return 'a forwarded connection is for logins only';
  return key.forms.includes(form) ? undefined : `key ${key.name} has no rule that allows ${form}`;
}

/** Well-formed, and invalid for every key of a cluster. */
const INVALID_SIGNATURE = signAnswer(new Uint8Array(64));

/** What a client has sent on its connection so far. */
export interface ClientState {
  hasListed: boolean;
  /** From the latest session-bind; undefined on a connection that is not bound. */
  server: string | undefined;
}

/**
 * The response to a request that was refused or failed: normally SSH_AGENT_FAILURE.
 *
 * Paramiko signs a login with each listed key in turn, without asking the server first, and drops
 * its SSH connection at the agent's first failure. One unrelated key would break all its logins.
 * Clients that look like it get an invalid signature instead. The server rejects that as it does
 * any wrong key, and the client goes on to its next key or to a password.
 */
export function refusal(request: AgentRequest, { hasListed, server }: ClientState): Uint8Array {
  if (request.ask !== 'sign' || !hasListed || server !== undefined) return FAILURE;
  const login = decodeLogin(request.data);
  return login !== undefined && login.host === undefined ? INVALID_SIGNATURE : FAILURE;
}
