/**
 * Serves the routes that are declared as `verified` or `confirmed`, through the library's checks.
 * @module
 */
import type { z } from 'zod';
import { validate } from '../../base/api-input.ts';
import type { CheckedRoute } from '../../client/declarations.ts';
import type { CreateKeyOptions } from '../../client/types.ts';
import { createKeyRequest, ownedKeyRequest } from '../../mpc/api/requests.ts';
import { createCaRequest, revokeRequest } from '../../schemas/ca-requests.ts';
import { hostTimeoutOf, timeoutOf, type Upstream } from './relay.ts';
import type { AgentRequest } from './request.ts';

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

/** Returns the result, without an envelope. */
export async function callChecked(
  upstream: Upstream,
  route: CheckedRoute,
  request: AgentRequest,
): Promise<unknown> {
  const { path, query, signal } = request;
  const body = await bodyOf(request);
  const schema = BODIES[route];
  if (schema !== undefined) validate('body', schema, body);
  // A host requires the threshold, so the defaults change no request that it accepts.
  if (route === 'POST /v1/keys' && body?.threshold === undefined)
    return upstream.client.createKey(String(body?.name), { ...(body as CreateKeyOptions), signal });
  const timeoutMs = hostTimeoutOf(request)
    ? timeoutOf(upstream, request, 'other')
    : upstream.timeoutMs;
  return upstream.client.call(route, { path, query, body, signal, timeoutMs } as never);
}
