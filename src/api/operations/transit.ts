/**
 * Variants of the key operations for the transit API (src/frontends/transit). They have the
 * scopes, budgets and audit events of the operations that they wrap.
 * @module
 */

import {
  allows,
  checkTarget,
  type Grant,
  loginOf,
  maySign,
  permissionText,
} from '../../auth/scope.ts';
import { tokenOfGrant } from '../../auth/token-store.ts';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { isDecryptionSuite } from '../../threshold/suite-names.ts';
import type { NodeContext } from '../core/context.ts';
import { type Call, type Operation, operation } from '../core/operation.ts';
import { NAMED_KEY } from '../core/user-access.ts';
import { type DecryptCall, decrypt, decryptWith, encrypt } from './decryption.ts';
import { getKey, sign, verify } from './keys.ts';

/** Vault's clients give up after this time by default. */
const CLIENT_TIMEOUT_MS = 60_000;
const RESPOND_WITHIN_MS = 55_000;

/**
 * Returns the time within which a request must be answered. If `sessions.timeout` is longer than the
 * clients' default, the operator is assumed to have raised their timeout too.
 */
export const transitTimeoutMs = (sessionTimeoutMs: number): number =>
  sessionTimeoutMs > CLIENT_TIMEOUT_MS
    ? sessionTimeoutMs
    : Math.min(sessionTimeoutMs, RESPOND_WITHIN_MS);

type TransitCall = Call<unknown, object>;

/** @param receivedAt when the request arrived. Time in queues counts against its timeout. */
function withTimeout<C extends TransitCall>(
  { clock, settings }: NodeContext,
  call: C,
  receivedAt: number,
): C {
  const end = receivedAt + transitTimeoutMs(settings.effective.config.sessionTimeout);
  const timeoutMs = Math.max(1, Math.floor(end - clock.now()));
  return { ...call, body: { ...call.body, timeoutMs } };
}

const namedKey = ({ node }: NodeContext, { params: { name = '' } }: Call) => {
  const { keyId, suite } = node.party.findKey(name);
  return { key: keyId as KeyId, name, suite };
};

/** Clients read a key before they use it, so every permission to use the key also allows that. */
export const readKey = (grant: Grant): typeof getKey => ({
  ...getKey,
  keyScope: typeof grant !== 'string' && allows(grant, 'decrypt') ? 'decrypt' : 'sign',
  target(context: NodeContext, call) {
    const { key, name, suite } = namedKey(context, call);
    const scope = isDecryptionSuite(suite) && !maySign(grant, key) ? 'decrypt' : 'sign';
    return { key, name, scope };
  },
});

/** Clients verify what they have signed, so `sign:KEY` also allows that. */
export const verifyAsSigner: typeof verify = { ...verify, keyScope: 'sign', target: namedKey };

export const signInTime = (receivedAt: number): typeof sign => ({
  ...sign,
  run: (context: NodeContext, call: TransitCall) =>
    sign.run(context, withTimeout(context, call, receivedAt)),
});

type Decrypted = Awaited<ReturnType<typeof decrypt.run>>;
type Encrypted = Awaited<ReturnType<typeof encrypt.run>>;

/** The key in the path, followed by the predecessors that the path lists. */
const listedKeys = ({ params: { name = '', predecessors } }: Call): readonly string[] => [
  name,
  ...(predecessors?.split(',') ?? []),
];

export const decryptInTime = (receivedAt: number): Operation<Decrypted> => ({
  ...decrypt,
  run: (context: NodeContext, call: DecryptCall) =>
    decryptWith(listedKeys(call), context, withTimeout(context, call, receivedAt)),
});

/** Decrypts with a listed key, and encrypts to the first. It is audited as a decryption. */
export const rewrap = (
  receivedAt: number,
): Operation<Omit<Decrypted, 'plaintext'> & { readonly encrypted: Encrypted }> => ({
  ...decrypt,
  async run(context: NodeContext, call: DecryptCall) {
    const { grant, body } = call;
    const { key, name } = namedKey(context, call);
    const target = { key, name, scope: 'decrypt' } as const;
    if (loginOf(grant)) NAMED_KEY.check(context, call);
    else if (typeof grant !== 'string' && !allows(grant, 'read')) checkTarget(grant, target);
    const encryptAgain = (plaintext: string) =>
      encrypt.run(context, { ...call, target, body: { ...body, plaintext } });
    // If the new key is unusable, fail before any holder is asked.
    await encryptAgain('');
    const { plaintext, ...source } = await decryptWith(
      listedKeys(call),
      context,
      withTimeout(context, call, receivedAt),
    );
    return { ...source, encrypted: await encryptAgain(plaintext) };
  },
});

/** Every token may look itself up. */
export const lookUpToken = operation({
  scope: 'open',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  run(_context, { grant }) {
    const token = tokenOfGrant(grant);
    if (token !== undefined) return { ...token, policies: token.may.map(permissionText) };
    throw new BzzzError('BAD_REQUEST', 'the request has no API token', {
      hint: 'send it to the HTTP listener, with the header X-Vault-Token',
    });
  },
});

/** Like the readiness probe, this tells unauthenticated clients only the state. */
export const getState = operation({
  scope: 'open',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  needs: 'daemon',
  run: ({ node, version }, { grant }) => ({
    initialized: node !== undefined,
    sealed: node?.acceptsSessions() !== true,
    version: grant === 'anyone' ? '' : version,
  }),
});
