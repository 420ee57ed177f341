/**
 * Operations that create, import, list and export keys, and that sign and verify with them.
 * @module
 */

import { z } from 'zod';
import {
  checkPrefix,
  checkScope,
  isHiddenLookalike,
  loginOf,
  maySeeKey,
  maySign,
  type NamedKey,
} from '../../auth/scope.ts';
import { countParam, decodeField, flagParam } from '../../base/api-input.ts';
import { reference } from '../../base/api-schemas.ts';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { sha256, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { isPaged, MAX_PAGE_NAMES } from '../../base/key-page.ts';
import { LIMITS } from '../../base/limits.ts';
import * as r from '../../mpc/api/requests.ts';
import * as s from '../../mpc/api/responses.ts';
import type { OptionFields } from '../../mpc/policy/request-options.ts';
import { approversOf } from '../../mpc/sessions/approver.ts';
import type { Node } from '../../node/node.ts';
import { Secret } from '../../threshold/secret.ts';
import { isDecryptionSuite } from '../../threshold/suite-names.ts';
import { memberParty, resolvePeerIfKnown } from '../core/context.ts';
import { type AuditDescription, type Call, operation, type RouteTable } from '../core/operation.ts';
import { NAMED_KEY } from '../core/user-access.ts';
import { evidenceField, sharedEvidence, useEvidence } from './approvals.ts';

/** If the body is the raw message, the other fields of a sign request are query parameters. */
const signQuery = z.strictObject({
  key: reference.optional(),
  fresh: flagParam,
  ...r.optionFields,
  meta: r.meta,
  timeoutMs: countParam(LIMITS.signRequestMs).optional(),
  evidence: evidenceField,
});

const signBody = r.signRequest.extend({ evidence: evidenceField });

type SignCall = Call<z.output<typeof signQuery>, z.output<typeof signBody> | undefined>;

/** Returns the hash and path of a request, from the body or else the query. */
const optionFieldsOf = (body: OptionFields | undefined, query: OptionFields): OptionFields => ({
  hash: body?.hash ?? query.hash,
  path: body?.path ?? query.path,
});

function requireKey(name: string | undefined): string {
  if (name !== undefined) return name;
  throw new BzzzError('BAD_REQUEST', 'no key specified', { hint: 'add ?key=NAME' });
}

/**
 * Returns the message to sign or verify, from a binary or a structured body.
 * @throws BAD_REQUEST if it does not match its encoding; TOO_LARGE above 1 MiB.
 */
export function messageOf(
  call: Call,
  json: { readonly message: string; readonly encoding: 'hex' | 'base64' | 'utf8' } | undefined,
): Uint8Array {
  const bytes = call.bytes ?? decodeField('message', json?.message ?? '', json?.encoding ?? 'hex');
  if (bytes.length > LIMITS.signMessageBytes) {
    throw new BzzzError(
      'TOO_LARGE',
      `message size of ${bytes.length} bytes exceeds the limit of ${LIMITS.signMessageBytes}`,
      { hint: 'sign a digest of the message instead, such as its SHA-256 hash' },
    );
  }
  return bytes;
}

/** The audit event identifies the message by its hash, even if signing failed. */
function describeSignature(
  call: SignCall | undefined,
  result: s.SignResponse | undefined,
): AuditDescription {
  if (call === undefined) return {};
  // A streamed message may not have been read completely, so its hash is unknown.
  if (result === undefined && call.stream !== undefined) return {};
  const messageHash = result?.messageHash ?? toHex(sha256(messageOf(call, call.body)));
  const { hash, path } = result ?? optionFieldsOf(call.body, call.query);
  const options = { ...(hash && { hash }), ...(path && { path }) };
  const approvedBy = result?.decisions && approversOf(result.decisions);
  const outcome = {
    ...(result?.cached ? { cached: true } : {}),
    ...(approvedBy && { approvedBy }),
  };
  return { details: { messageHash, ...options, ...outcome } };
}

/**
 * Returns the guard of a new key whose request does not choose one, or null if there are no users.
 * @throws REFUSED_BY_POLICY if the cluster has an access list that this host lacks.
 */
function defaultGuard({ accessLists, roster }: Node): r.NewKeyBody['guard'] {
  const { current, suspension, reports } = accessLists.replica;
  if (current !== undefined) return { approvals: 0 };
  const [reporter] =
    [...reports].find(
      ([peer, { head }]) => head !== null && roster.view.members.get(peer)?.role === 'persistent',
    ) ?? [];
  const source = suspension?.cause === 'invitation' ? suspension.inviter : reporter;
  if (source === undefined) return null;
  throw new BzzzError('REFUSED_BY_POLICY', 'cannot guard the key: this host has no access list', {
    why: `${source} reports that the cluster has users`,
    hint: 'run `bzzz doctor` on this host, or specify --no-guard',
    details: { rule: 'list' },
  });
}

/**
 * Completes the request for a new key, whether it is generated, imported or a CA's. It applies the
 * default guard, and replaces member names by peer ids. Unknown names are rejected later.
 */
export function newKeyRequest<
  R extends Pick<r.NewKeyBody, 'participants' | 'requesters' | 'guard'>,
>(
  node: Node,
  { guard = defaultGuard(node), ...request }: R,
): Omit<R, 'guard'> & Pick<r.CreateKeyRequest, 'guard'> {
  const { participants, requesters } = request;
  const resolve = (name: string): string => resolvePeerIfKnown(node, name);
  return {
    ...request,
    ...(participants && { participants: participants.map(resolve) }),
    ...(requesters && { requesters: requesters.map(resolve) }),
    ...(guard && { guard }),
  };
}

/** Name constraints cannot be added later, and only `POST /v1/ca` derives them from the rules. */
function checkConstrained({ ca }: Pick<r.NewKeyBody, 'ca'>): void {
  if (ca?.kind !== 'x509' || (ca.nameConstraints ?? ca.root) !== undefined) return;
  throw new BzzzError('BAD_REQUEST', 'the field "ca" has no name constraints', {
    hint: 'create the CA with POST /v1/ca, which also accepts "nameConstraints": false',
  });
}

const createKey = operation({
  summary: 'Create a key with distributed key generation',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: 'confirmed',
  audit: 'key.create',
  body: r.createKeyRequest,
  response: s.key,
  isExpensive: true,
  run: ({ node }, { body, signal }) => {
    checkConstrained(body);
    return memberParty(node).createKey(newKeyRequest(node, body), signal);
  },
});

const createOwnedKey = operation({
  summary: "Create a key under one of the user's prefixes, or return it if it exists",
  description:
    'Through `bzzz agent --api` with a login, `POST /v1/keys` does the same for such a name. All ' +
    'holders must be online, because with only two of three shares, one faulty host could ' +
    'destroy the key.',
  // The holders require the prefix in any case.
  scope: 'operate',
  users: { with: 'key' },
  budget: API_BUDGETS.admin,
  retry: 'joined',
  trust: 'confirmed',
  audit: 'key.create',
  body: r.ownedKeyRequest.extend({ evidence: evidenceField }),
  response: s.key,
  isExpensive: true,
  run: ({ node }, { body: { evidence, ...request }, grant, signal }) => {
    const login = loginOf(grant);
    if (login !== undefined) checkPrefix(login, request.name);
    if (evidence === undefined) {
      throw new BzzzError('BAD_REQUEST', 'the request is not signed by the user', {
        hint: 'send it through the client library or `bzzz agent --api`',
      });
    }
    const statement = decodeField('evidence', evidence, 'base64');
    return memberParty(node).createOwnedKey(request, statement, signal);
  },
});

const pageBound = z.string().max(LIMITS.nameBytes).optional();

const listKeys = operation({
  summary: 'List keys (with ?signable=1, those that the caller can sign with on this host)',
  description:
    'Keys are ordered by name. Pass the last name of a page as `after`. Keys that share a ' +
    'name are on the same page, and a page with fewer than `limit` names is the last.',
  scope: 'read',
  users: { with: 'key' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: 'confirmed',
  query: z.strictObject({
    signable: flagParam,
    prefix: pageBound.meta({ description: 'List only names that start with this text' }),
    after: pageBound.meta({ description: 'Start after this name, the last of the previous page' }),
    limit: countParam(MAX_PAGE_NAMES)
      .refine((n) => n > 0, { message: 'at least 1' })
      .optional()
      .meta({ description: 'Maximum number of names. A page with fewer is the last one.' }),
  }),
  response: z.array(s.key),
  run: ({ node }, { query, grant }) => {
    const isVisible = (key: NamedKey): boolean =>
      maySeeKey(grant, key.keyId) && !isHiddenLookalike(grant, key);
    if (isPaged(query)) {
      if (!query.signable) return node.party.keyPage(query, isVisible);
      // The filter depends on the host, so no second host could confirm or continue the page.
      throw new BzzzError('BAD_REQUEST', 'signable cannot be used with prefix, after or limit');
    }
    const keys = node.party.keys().filter(isVisible);
    if (!query.signable) return keys;
    return keys.filter(
      ({ keyId, requesters }) =>
        requesters.includes(node.roster.self) && maySign(grant, keyId as KeyId),
    );
  },
});

export const getKey = operation({
  summary: 'Get a key by name or ID',
  scope: 'read',
  users: NAMED_KEY,
  // `bzzz encrypt` and `bzzz decrypt` need the key's suite, public key and status.
  keyScope: 'decrypt',
  target: ({ node }, { params: { name = '' }, grant }) => {
    const { keyId, suite } = node.party.findKey(name);
    if (!isDecryptionSuite(suite)) checkScope('read', grant, `reading key ${name}`);
    return { key: keyId as KeyId, name, scope: 'decrypt' };
  },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: 'confirmed',
  response: s.key,
  run: async ({ node }, { params: { name = '' }, grant }) => {
    const own = loginOf(grant)?.user;
    const maySee = (user: string): boolean =>
      grant === 'owner' || grant === 'group' || own?.admin === true || own?.name === user;
    const totals = await node.party.totals(name, maySee);
    return { ...node.party.key(name), ...(totals.length > 0 && { totals }) };
  },
});

const exportKey = operation({
  summary: 'Export a public key in a format that other tools can read',
  scope: 'read',
  users: NAMED_KEY,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: 'confirmed',
  query: s.exportQuery,
  response: s.exported,
  run: async ({ node }, { params, query }) => ({
    format: query.format,
    text: await node.party.exportKey(params.name ?? '', query.format, query),
  }),
});

const lendShare = operation({
  summary:
    "Start moving a delegate's share to the client, and keep a disabled copy until the move ends",
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.lend-share',
  response: s.lentShare,
  run: ({ node }, { params }) => ({
    format: 'zf-json' as const,
    ...node.party.lendShare(params.name ?? ''),
  }),
});

const settleShare = operation({
  summary:
    "End the move of a share: erase this host's copy if the client saved it, or else re-enable it",
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.settle-share',
  body: r.settleShareRequest,
  response: z.strictObject({ written: z.boolean() }),
  run: ({ node }, { params, body: { receipt, written } }) => {
    node.party.settleShare(params.name ?? '', receipt, written);
    return { written };
  },
});

const exportShare = operation({
  summary: "Export this host's share as an unencrypted Zcash Foundation FROST key package",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.export-share',
  response: s.exportedShare,
  run: async ({ node }, { params }) => ({
    format: 'zf-json' as const,
    text: await node.party.exportShare(params.name ?? ''),
  }),
});

const importKey = operation({
  summary:
    "Import this host's key share (the key is created once all holders have imported theirs)",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.import',
  body: r.importKeyRequest,
  response: s.imported,
  run: ({ node }, { body, signal }) => {
    const request = newKeyRequest(node, body);
    return memberParty(node).importKey(request, signal);
  },
});

const importPrivateKey = operation({
  summary: 'Split an existing private key among its holders, with this host as the dealer',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.import-private',
  body: r.importPrivateKeyRequest,
  response: s.key,
  run: ({ node }, { body: { privateKey, ...fields }, signal }) => {
    checkConstrained(fields);
    const [party, request] = [memberParty(node), newKeyRequest(node, fields)];
    return party.importPrivateKey(request, new Secret(Buffer.from(privateKey, 'hex')), signal);
  },
});

export const verify = operation({
  summary: 'Verify a signature (send JSON, or the raw message with ?signature=HEX)',
  scope: 'read',
  users: NAMED_KEY,
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: 'confirmed',
  audit: {
    action: 'key.verify',
    describe: (_call, result) => (result?.valid === false ? { outcome: 'failed' } : undefined),
  },
  query: z.strictObject({ signature: z.string().max(1_024).optional(), ...r.optionFields }),
  body: r.verifyRequest,
  binary: 'buffer',
  response: s.verified,
  run: ({ node }, call) => {
    const { params, query } = call;
    const body = call.bytes === undefined ? call.body : undefined;
    const signature = decodeField('signature', body?.signature ?? query.signature ?? '', 'hex');
    const options = optionFieldsOf(body, query);
    return {
      valid: node.party.verify(params.name ?? '', messageOf(call, body), signature, options),
    };
  },
});

/** Starts the response's heartbeat after the upload, because the holders may download for long. */
async function* withHeartbeat(stream: AsyncIterable<Uint8Array>, { onProgress }: SignCall) {
  yield* stream;
  onProgress?.(0);
}

export const sign = operation({
  summary: 'Create a threshold signature (send JSON, or the raw message with ?key=NAME)',
  description:
    'A request that fails or times out may still be signed, and a retry can return a second ' +
    'valid signature, even with `cached: true`. Store the signature that you use.',
  scope: 'sign',
  budget: API_BUDGETS.work,
  retry: 'joined',
  trust: { oneHost: 'signature' },
  target: ({ node }, { query, body }: SignCall) => {
    const name = requireKey(body?.key ?? query.key);
    return { key: node.party.findKey(name).keyId as KeyId, name };
  },
  audit: { action: 'key.sign', describe: describeSignature },
  query: signQuery,
  body: signBody,
  binary: 'message',
  response: s.signature,
  isExpensive: true,
  run: ({ node }, call: SignCall) => {
    const { query, body, target, signal } = call;
    const request = {
      // Use the key id that was authorized. The name may refer to another key by now.
      key:
        target !== undefined && 'key' in target ? target.key : requireKey(body?.key ?? query.key),
      message: call.stream ? withHeartbeat(call.stream, call) : messageOf(call, body),
      shown:
        body?.shown === undefined ? undefined : decodeField('shown', body.shown, body.encoding),
      ...optionFieldsOf(body, query),
      fresh: (body?.fresh ?? false) || query.fresh,
      share: body?.share,
      meta: body?.meta ?? query.meta,
      timeoutMs: body?.timeoutMs ?? query.timeoutMs,
      requestedBy: call.caller,
      operationId: call.operationId,
    };
    const own = body?.evidence ?? query.evidence;
    const shared = call.batch?.evidence;
    if (shared !== undefined) {
      const guarded = sharedEvidence(node, request.key, shared, own);
      return memberParty(node).sign({ ...request, ...guarded }, signal);
    }
    return useEvidence(node, call, own, (guarded) =>
      memberParty(node).sign({ ...request, ...guarded }, signal),
    );
  },
});

const psbtBody = r.psbtRequest.extend({ evidence: evidenceField });

const signPsbt = operation({
  summary: "Sign the key's Taproot inputs of a Bitcoin transaction",
  description:
    'Every input needs its witness UTXO. Those of the key, and the change, also need their ' +
    'internal key and its derivation path. A request that fails or times out may still be signed.',
  scope: 'sign',
  budget: API_BUDGETS.work,
  retry: 'joined',
  trust: { oneHost: 'signature' },
  target: ({ node }, { body: { key: name } }: Call<unknown, z.output<typeof psbtBody>>) => ({
    key: node.party.findKey(name).keyId as KeyId,
    name,
  }),
  audit: {
    action: 'key.sign',
    describe(call, result) {
      if (call === undefined) return {};
      const messageHash = toHex(sha256(Buffer.from(call.body.psbt, 'base64')));
      const approvedBy = result?.decisions && approversOf(result.decisions);
      return { details: { messageHash, ...(approvedBy && { approvedBy }) } };
    },
  },
  body: psbtBody,
  response: s.psbtSignatures,
  isExpensive: true,
  run: ({ node }, call) => {
    const { target, caller, operationId, signal } = call;
    const { evidence, ...body } = call.body;
    const request = {
      ...body,
      key: target !== undefined && 'key' in target ? target.key : body.key,
      psbt: decodeField('psbt', body.psbt, 'base64'),
      requestedBy: caller,
      operationId,
    };
    return useEvidence(node, call, evidence, (guarded) =>
      memberParty(node).signPsbt({ ...request, ...guarded }, signal),
    );
  },
});

export const keyRoutes = {
  'POST /v1/keys': { operation: createKey, status: 201 },
  'POST /v1/owned-keys': { operation: createOwnedKey },
  'GET /v1/keys': { operation: listKeys },
  'GET /v1/keys/:name': { operation: getKey },
  'GET /v1/keys/:name/export': { operation: exportKey },
  'POST /v1/keys/:name/share/lend': { operation: lendShare },
  'POST /v1/keys/:name/share/settle': { operation: settleShare },
  'POST /v1/keys/:name/share-export': { operation: exportShare },
  'POST /v1/keys/import': { operation: importKey },
  'POST /v1/keys/import-private': { operation: importPrivateKey },
  'POST /v1/keys/:name/verify': { operation: verify },
  'POST /v1/sign': { operation: sign },
  'POST /v1/sign/psbt': { operation: signPsbt },
} satisfies RouteTable;
