/**
 * Operations that encrypt to a `tdh2` key, decrypt its ciphertexts, and unwrap the file keys of age
 * files with an `x25519` key. Binary values are in base64.
 *
 * A decryption uses only a key that the caller named, by its name, ID or age identity. Otherwise a
 * service with a key for each customer would open one customer's ciphertext for another.
 * @module
 */

import { z } from 'zod';
import { coveredKeys } from '../../auth/scope.ts';
import { decodeField } from '../../base/api-input.ts';
import { hex, reference, text } from '../../base/api-schemas.ts';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { wrongKey } from '../../client/key-selection.ts';
import { parseAgeIdentity } from '../../formats/age-key.ts';
import { base64, context, data, encryptRequest, messageOf } from '../../mpc/api/encryption.ts';
import { type DecisionView, decisions } from '../../mpc/api/responses.ts';
import type { Caller, Decrypted } from '../../mpc/protocols/decrypt/service.ts';
import { approversOf } from '../../mpc/sessions/approver.ts';
import { equalUpToSign, toEdwards } from '../../threshold/decrypt/age.ts';
import { isLabel, keyHintOf, parseCiphertext } from '../../threshold/decrypt/tdh2.ts';
import { memberParty, type NodeContext } from '../core/context.ts';
import { type AuditDescription, type Call, operation, type RouteTable } from '../core/operation.ts';
import { NAMED_KEY } from '../core/user-access.ts';
import { evidenceField, useEvidence } from './approvals.ts';

const identityField = text(256);
const timeoutMs = z.int().min(1).max(LIMITS.signRequestMs).optional();

const fromBase64 = (name: string, value: string): Uint8Array => decodeField(name, value, 'base64');

/**
 * @param names the keys that may be used. Without them, any key that matches the input may.
 * @throws NOT_FOUND or CONFLICT for a name.
 */
function clientOf(
  { node }: NodeContext,
  call: Call<unknown, Pick<Caller, 'timeoutMs'> & { readonly label?: string }>,
  names: readonly string[] | undefined,
): Caller {
  const { grant, caller, operationId, signal, body } = call;
  const keyIds = names?.flatMap((name) => {
    try {
      return node.party.findKey(name).keyId;
    } catch (thrown) {
      // A forgotten predecessor must not stop the other keys of a list from decrypting.
      if (names.length > 1 && toBzzzError(thrown).code === 'NOT_FOUND') return [];
      throw thrown;
    }
  });
  const permit: Caller['permit'] = (candidates) => {
    const named = candidates.filter(({ keyId }) => keyIds?.includes(keyId) ?? true);
    if (named.length === 0) throw wrongKey(names?.join(' or ') ?? '');
    return coveredKeys(grant, named, body.label);
  };
  return { permit, requestedBy: caller, operationId, timeoutMs: body.timeoutMs, signal };
}

const sourceOf = ({ key, requestId }: Decrypted) => ({
  key: key.name,
  keyId: key.keyId,
  requestId,
});

/** Audit events copy these fields from a result, and never the plaintext. */
interface Source {
  readonly key?: string | undefined;
  readonly keyId?: string | undefined;
  readonly requestId?: string | undefined;
  readonly decisions?: readonly DecisionView[] | undefined;
}

function describe(label: string | undefined, result: Source | undefined): AuditDescription {
  const { key, keyId, requestId } = result ?? {};
  const approvedBy = result?.decisions && approversOf(result.decisions);
  return {
    key,
    details: {
      ...(keyId === undefined ? {} : { keyId }),
      ...(requestId === undefined ? {} : { requestId }),
      ...(label !== undefined && isLabel(label) ? { label } : {}),
      ...(approvedBy && { approvedBy }),
    },
  };
}

function keyOfCiphertext({ node }: NodeContext, body: unknown): string | undefined {
  const bytes = fromBase64('ciphertext', data.parse(Object(body).ciphertext));
  const hint = parseCiphertext(bytes, new Uint8Array())?.keyHint;
  if (hint === undefined) return undefined;
  return node.party.candidateKeys(
    ({ suite, groupKey }) => suite === 'tdh2' && equalBytes(keyHintOf(groupKey), hint),
  )[0]?.keyId;
}

function keyOfIdentity({ node }: NodeContext, body: unknown): string | undefined {
  const publicKey = toEdwards(recipientOf(identityField.parse(Object(body).identity)));
  if (publicKey === undefined) return undefined;
  return node.party.candidateKeys(
    ({ suite, groupKey }) => suite === 'x25519' && equalUpToSign(groupKey, publicKey),
  )[0]?.keyId;
}

const ERROR_DETAILS = ['keyId', 'rule', 'culprits'];

export const encrypt = operation({
  summary: 'Encrypt to a tdh2 key (also allowed by the permission decrypt:KEY)',
  description: 'Binary values are in base64. Encryption needs no holder.',
  scope: 'read',
  users: NAMED_KEY,
  keyScope: 'decrypt',
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: 'confirmed',
  target: ({ node }, { params: { name = '' } }) => ({
    key: node.party.findKey(name).keyId as KeyId,
    name,
    scope: 'decrypt',
  }),
  // Encryption is cheap and uses no secret. Auditing its successes would let a reader flood the log.
  audit: { action: 'key.encrypt', describe: (_call, result) => (result ? undefined : {}) },
  body: encryptRequest,
  response: z.strictObject({
    ciphertext: base64,
    key: z.string(),
    keyId: hex,
    transitVersion: z.int().optional().meta({
      description: "The key's version in the transit API. Absent if it is 1.",
    }),
  }),
  isSecret: true,
  run: ({ node }, { params, body, target }) => {
    // Use the key id that was authorized. The name may refer to another key by now.
    const name = target !== undefined && 'key' in target ? target.key : (params.name ?? '');
    const { ciphertext, key } = node.party.encrypt(name, messageOf(body));
    const { keyId, transitVersion } = key;
    const version = transitVersion === undefined ? {} : { transitVersion };
    return { ciphertext: ciphertext.toBase64(), key: key.name, keyId, ...version };
  },
});

const keyField = reference.meta({
  description: 'Name or ID of the key. The header `X-Bzzz-Key` can take its place.',
});
const decryptBody = z.strictObject({
  key: keyField,
  ciphertext: data,
  ...context,
  timeoutMs,
  evidence: evidenceField,
});
export type DecryptCall = Call<unknown, z.output<typeof decryptBody>>;

/** Decrypts with the one of the named keys that the ciphertext was encrypted to. */
export async function decryptWith(
  names: readonly string[],
  daemon: NodeContext,
  call: DecryptCall,
) {
  const { node } = daemon;
  const { body } = call;
  const request = {
    label: body.label,
    ciphertext: fromBase64('ciphertext', body.ciphertext),
    associatedData: fromBase64('associatedData', body.associatedData),
  };
  const decrypted = await useEvidence(node, call, body.evidence, (guarded) =>
    memberParty(node).decrypt(request, { ...clientOf(daemon, call, names), ...guarded }),
  );
  return { plaintext: decrypted.plaintext.toBase64(), ...sourceOf(decrypted) };
}

export const decrypt = operation({
  summary: 'Decrypt a tdh2 ciphertext with the named key',
  description:
    'Binary values are in base64. Another key, or a modified ciphertext, label or associated ' +
    'data, fails with `NOT_DECRYPTABLE`. If the key requires approval, the response lists the ' +
    'approvers in `decisions`.',
  scope: 'decrypt',
  budget: API_BUDGETS.work,
  retry: 'joined',
  trust: { oneHost: 'plaintext' },
  audit: {
    action: 'key.decrypt',
    findKeyId: keyOfCiphertext,
    describe: (call, result) => describe(call?.body.label, result),
    errorDetails: ERROR_DETAILS,
  },
  body: decryptBody,
  response: z.strictObject({
    plaintext: base64,
    key: z.string(),
    keyId: hex,
    requestId: hex,
    decisions,
  }),
  isExpensive: true,
  isSecret: true,
  run: (daemon, call) => decryptWith([call.body.key], daemon, call),
});

/** @throws BAD_REQUEST. The error omits the text, which may be a private age key. */
function recipientOf(identity: string): Uint8Array {
  const recipient = parseAgeIdentity(identity);
  if (recipient !== undefined) return recipient;
  throw new BzzzError('BAD_REQUEST', 'invalid age identity', {
    hint: 'use the output of `bzzz key export NAME --format age-identity`',
  });
}

const stanza = z.strictObject({ share: base64.max(256), body: base64.max(256) });

const decryptAge = operation({
  summary: 'Unwrap the file key of an age file from its X25519 stanzas',
  description:
    '`identity` selects the key, and is the output of ' +
    '`bzzz key export NAME --format age-identity`. `stanzas` lists the argument and body of each ' +
    "`X25519` stanza in the file's header, in base64. `fileKey` is null if no stanza is for the key.",
  scope: 'decrypt',
  budget: API_BUDGETS.work,
  retry: 'joined',
  trust: { oneHost: 'plaintext' },
  audit: {
    action: 'key.decrypt-age',
    findKeyId: keyOfIdentity,
    describe: (_call, result) => ({
      ...describe(undefined, result),
      ...(result?.fileKey === null && { outcome: 'failed' }),
    }),
    errorDetails: ERROR_DETAILS,
  },
  body: z.strictObject({
    identity: identityField,
    key: keyField.optional(),
    stanzas: z.array(stanza).max(LIMITS.ageStanzas),
    timeoutMs,
    evidence: evidenceField,
  }),
  response: z.strictObject({
    fileKey: base64.nullable().meta({ description: 'Base64, or null if no stanza is for the key' }),
    key: z.string().optional(),
    keyId: hex.optional(),
    requestId: hex.optional(),
    decisions,
  }),
  isExpensive: true,
  isSecret: true,
  run: async (daemon, call) => {
    const { node } = daemon;
    const recipient = recipientOf(call.body.identity);
    const client = clientOf(
      daemon,
      call,
      call.body.key === undefined ? undefined : [call.body.key],
    );
    const stanzas = call.body.stanzas.map(({ share, body }) => ({
      share: fromBase64('stanza share', share),
      body: fromBase64('stanza body', body),
    }));
    const unwrapped = await useEvidence(node, call, call.body.evidence, (guarded) =>
      memberParty(node).unwrapFileKey(recipient, stanzas, { ...client, ...guarded }),
    );
    if (unwrapped === undefined) return { fileKey: null };
    return { fileKey: unwrapped.plaintext.toBase64(), ...sourceOf(unwrapped) };
  },
});

export const decryptionRoutes = {
  'POST /v1/keys/:name/encrypt': { operation: encrypt },
  'POST /v1/decrypt': { operation: decrypt },
  'POST /v1/decrypt/age': { operation: decryptAge },
} satisfies RouteTable;
