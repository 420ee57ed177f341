/**
 * Routes that create, import, show and export keys, and that sign and verify with them.
 * @module
 */
import { z } from 'zod';
import { reference } from '../base/api-schemas.ts';
import type { KeyId } from '../base/brands.ts';
import { sha256, toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import * as s from '../mpc/api/documents.ts';
import * as r from '../mpc/api/requests.ts';
import { matchesMember, resolveMember } from '../net/members/reference.ts';
import type { NodeServices } from '../node/schemas/services.ts';
import type { Call, Route, Told } from './route.ts';
import { bytesOf, countParam, flagParam, messageOf, route } from './route.ts';

/** If the body is the message itself, the other fields of the request are query parameters. */
const signQuery = z.strictObject({
  key: reference.optional(),
  fresh: flagParam,
  meta: r.meta,
  timeoutMs: countParam(LIMITS.signRequestMs).optional(),
});

/** @throws BAD_REQUEST when the request names no key. */
function keyOf(named: string | undefined): string {
  if (named !== undefined) return named;
  throw new BzzzError('BAD_REQUEST', 'no key is named', { hint: 'add ?key=NAME' });
}

function sign(
  call: Call<z.output<typeof signQuery>, z.output<typeof r.signRequest> | undefined>,
): Promise<s.SignResponse> {
  const { services, query, body, target, signal } = call;
  const request = {
    // A name may stand for another key by now.
    key: target !== undefined && 'key' in target ? target.key : keyOf(body?.key ?? query.key),
    message: call.parts ?? messageOf(call, body),
    shown: body?.shown === undefined ? undefined : bytesOf('shown', body.shown, body.encoding),
    fresh: (body?.fresh ?? false) || query.fresh,
    share: body?.share,
    meta: body?.meta ?? query.meta,
    timeoutMs: body?.timeoutMs ?? query.timeoutMs,
  };
  return services.asMember().sign(request, signal);
}

/** The audit log names the message by its hash, also if nobody signed it. */
function messageTold(
  call: Call<unknown, z.output<typeof r.signRequest> | undefined> | undefined,
  result: s.SignResponse | undefined,
): Told {
  if (call === undefined) return {};
  // A refused message above 1 MiB has perhaps not been read.
  if (result === undefined && call.parts !== undefined) return {};
  const messageHash = result?.messageHash ?? toHex(sha256(messageOf(call, call.body)));
  return { details: { messageHash, ...(result?.cached ? { cached: true } : {}) } };
}

/** Looks up members. Unknown names stay as they are, and the party service refuses them. */
const peersCalled = (services: NodeServices, names: readonly string[]): readonly string[] => {
  const { members } = services.roster();
  return names.map((name) => (matchesMember(members, name) ? resolveMember(members, name) : name));
};

/** Looks up the members in a request. */
function withPeers<R extends Pick<r.CreateKeyRequest, 'participants' | 'requesters'>>(
  services: NodeServices,
  request: R,
): R {
  const { participants, requesters } = request;
  return {
    ...request,
    ...(participants === undefined ? {} : { participants: peersCalled(services, participants) }),
    ...(requesters === undefined ? {} : { requesters: peersCalled(services, requesters) }),
  };
}

export const keyRoutes: readonly Route[] = [
  route('POST /v1/keys', {
    scope: 'operate',
    act: 'key.create',
    doc: 'Creates a key by distributed key generation',
    body: r.createKeyRequest,
    response: s.key,
    status: 201,
    isWork: true,
    handle: ({ services, body, signal }) => {
      const request = withPeers(services, body);
      return services.asMember().createKey(request, signal);
    },
  }),
  route('GET /v1/keys', {
    scope: 'read',
    doc: 'All keys that this node knows',
    response: z.array(s.key),
    handle: ({ services }) => services.party.keys(),
  }),
  route('GET /v1/keys/:name', {
    scope: 'read',
    doc: 'One key, by name or id',
    response: s.key,
    handle: ({ services, params }) => services.party.key(params.name ?? ''),
  }),
  route('GET /v1/keys/:name/export', {
    scope: 'read',
    doc: 'The public key in a form that other tools read',
    query: z.strictObject({ format: s.exportFormat }),
    response: s.exported,
    handle: ({ services, params, query }) => ({
      format: query.format,
      text: services.party.exportKey(params.name ?? '', query.format),
    }),
  }),
  route('POST /v1/keys/:name/share', {
    scope: 'owner',
    act: 'key.take-share',
    doc: 'Gives a delegate’s share to its operator, as a key package, and wipes it here',
    response: s.exportedShare,
    handle: ({ services, params }) => ({
      format: 'zf-json' as const,
      text: services.party.takeShare(params.name ?? ''),
    }),
  }),
  route('POST /v1/keys/:name/share/lend', {
    scope: 'owner',
    act: 'key.lend-share',
    doc: 'The same in two steps: the share stays here, unused, until `share/settle`',
    response: s.lentShare,
    handle: ({ services, params }) => ({
      format: 'zf-json' as const,
      ...services.party.lendShare(params.name ?? ''),
    }),
  }),
  route('POST /v1/keys/:name/share/settle', {
    scope: 'owner',
    act: 'key.settle-share',
    doc: 'Wipes a lent share here if the client has stored it; otherwise it is used again',
    body: r.settleShareRequest,
    response: z.strictObject({ written: z.boolean() }),
    handle: ({ services, params, body: { receipt, written } }) => {
      services.party.settleShare(params.name ?? '', receipt, written);
      return { written };
    },
  }),
  route('POST /v1/keys/:name/share-export', {
    scope: 'owner',
    act: 'key.export-share',
    doc: 'This node’s share in plain text, as a key package of the Zcash Foundation’s library',
    response: s.exportedShare,
    handle: async ({ services, params }) => ({
      format: 'zf-json' as const,
      text: await services.party.exportShare(params.name ?? ''),
    }),
  }),
  route('POST /v1/keys/import', {
    scope: 'owner',
    act: 'key.import',
    doc: 'Imports this node’s share of a key; the key exists once all holders have done so',
    body: r.importKeyRequest,
    response: s.imported,
    handle: ({ services, body, signal }) => {
      const request = withPeers(services, body);
      return services.asMember().importKey(request, signal);
    },
  }),
  route('POST /v1/keys/:name/verify', {
    scope: 'read',
    act: {
      action: 'key.verify',
      told: (_call, result) => (result?.valid === false ? { outcome: 'failed' } : undefined),
    },
    doc: 'Verifies a signature; the body may also be the message, with ?signature=HEX',
    query: z.strictObject({ signature: z.string().max(1_024).optional() }),
    body: r.verifyRequest,
    octets: true,
    response: s.verified,
    handle: (call) => {
      const { services, params, query } = call;
      const body = call.octets === undefined ? call.body : undefined;
      const signature = bytesOf('signature', body?.signature ?? query.signature ?? '', 'hex');
      const message = messageOf(call, body);
      return { valid: services.party.verify(params.name ?? '', message, signature) };
    },
  }),
  route('POST /v1/sign', {
    scope: 'sign',
    target: ({ services, query, body }) => {
      const name = keyOf(body?.key ?? query.key);
      return { key: services.party.key(name).keyId as KeyId, name };
    },
    act: { action: 'key.sign', told: messageTold },
    doc: 'Makes a threshold signature; the body may also be the message, with ?key=NAME',
    query: signQuery,
    body: r.signRequest,
    octets: true,
    inParts: 'message',
    response: s.signature,
    isWork: true,
    handle: sign,
  }),
];
