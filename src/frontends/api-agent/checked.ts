/**
 * Applies the library's checks: those of the routes that are declared as `verified` or `confirmed`,
 * and those that its methods add, which a program in another language cannot call.
 * @module
 */
import type { z } from 'zod';
import { validate } from '../../base/api-input.ts';
import { encrypt } from '../../client/checks/encrypt.ts';
import { type CheckedRoute, isChecked } from '../../client/declarations.ts';
import { KEY_NAME_HEADER } from '../../client/key-selection.ts';
import { sendKeyRequest } from '../../client/send-key-request.ts';
import type { CreateKeyOptions } from '../../client/types.ts';
import { createKeyRequest, ownedKeyRequest } from '../../mpc/api/requests.ts';
import { createCaRequest, revokeRequest } from '../../schemas/ca-requests.ts';
import { withHeaderKey } from '../http/key-header.ts';
import { hostTimeoutOf, relayJson, timeoutOf, type Upstream, withKeyId } from './relay.ts';
import type { AgentRequest } from './request.ts';
import { relaySignature } from './sign.ts';

/** These checks interpret the body before any host has validated it. */
const BODIES: { readonly [R in CheckedRoute]?: z.ZodType } = {
  'POST /v1/keys': createKeyRequest.partial({ suite: true, threshold: true }),
  'POST /v1/owned-keys': ownedKeyRequest,
  'POST /v1/ca': createCaRequest,
  'POST /v1/ca/{key}/revoke': revokeRequest,
};

/** The checks read JSON, so a raw message to verify becomes the equivalent body. */
async function bodyOf({ query, body, binary }: AgentRequest): Promise<AgentRequest['body']> {
  if (binary === undefined) return body;
  const message = Buffer.from(await binary.arrayBuffer()).toString('hex');
  return { signature: query.signature ?? '', message };
}

async function callChecked(
  upstream: Upstream,
  route: CheckedRoute,
  request: AgentRequest,
): Promise<unknown> {
  const { path, query, signal } = request;
  const body = await bodyOf(request);
  const schema = BODIES[route];
  if (schema !== undefined) validate('body', schema, body);
  // A host requires the threshold, so the defaults change no request that it accepts.
  if (route === 'POST /v1/keys' && body?.threshold === undefined) {
    const { name, guard, ...options } = body ?? {};
    const chosen = { ...options, guard: guard === null ? false : guard } as CreateKeyOptions;
    return upstream.client.createKey(String(name), { ...chosen, signal });
  }
  const timeoutMs = hostTimeoutOf(request)
    ? timeoutOf(upstream, request, 'other')
    : upstream.timeoutMs;
  const input = { path, query, body, signal, timeoutMs } as never;
  // With host tokens, `call` would send the plaintext to one host after another.
  return route === 'POST /v1/keys/{name}/encrypt'
    ? encrypt(upstream.client.hostClient(signal), input)
    : upstream.client.call(route, input);
}

async function decrypt(upstream: Upstream, request: AgentRequest): Promise<unknown> {
  const { route, headers, signal } = request;
  const body = withHeaderKey(route, request.body, headers[KEY_NAME_HEADER]);
  return sendKeyRequest(upstream.client.hostClient(signal), route, { ...request, body }, (one) =>
    withKeyId(upstream, one, (pinned) => relayJson(upstream, pinned)),
  );
}

/** Returns the result without an envelope, or undefined if the request has no check. */
export function checkedResult(
  upstream: Upstream,
  request: AgentRequest,
): Promise<unknown> | undefined {
  const { client, timeoutMs } = upstream;
  const { route, signal } = request;
  if (isChecked(route)) return callChecked(upstream, route, request);
  if (route === 'POST /v1/sign') return relaySignature(upstream, request);
  if (route.startsWith('POST /v1/decrypt')) return decrypt(upstream, request);
  if (route === 'GET /v1/leader') return client.leader({ signal, timeoutMs });
  return undefined;
}
