/**
 * Serves the routes that are declared as `verified` or `confirmed`, through the library's checks.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { runCheck } from '../../client/checks/checks.ts';
import type { CheckedRoute } from '../../client/declarations.ts';
import type { HostClient } from '../../client/host-client.ts';
import { parseBody } from '../../client/responses.ts';
import { hostTimeoutOf, relay, timeoutOf, type Upstream } from './relay.ts';
import type { AgentRequest } from './request.ts';

/** The checks read JSON, so a raw message and its query become the equivalent body. */
async function inputOf({ path, query, body, binary, signal }: AgentRequest) {
  if (binary === undefined) return { path, query, body, signal };
  const { key, signature } = query;
  const message = Buffer.from(await binary.arrayBuffer()).toString('hex');
  return { path, query, body: { key, signature, message }, signal };
}

/** Returns a client that sends the request to sign as it came, with its headers and raw message. */
function signingClient(upstream: Upstream, request: AgentRequest): HostClient {
  const client = upstream.client.hostClient(request.signal);
  return {
    ...client,
    async unchecked(route, input) {
      if (route !== request.route) return client.unchecked(route, input);
      const { body } = await relay(upstream, request);
      if (body instanceof Uint8Array) return parseBody(new TextDecoder().decode(body)) as never;
      throw new BzzzError('BAD_MESSAGE', "the host's response is not JSON");
    },
  };
}

/** Returns the result, without an envelope. */
export async function callChecked(
  upstream: Upstream,
  route: CheckedRoute,
  request: AgentRequest,
): Promise<unknown> {
  const input = await inputOf(request);
  if (request.route === 'POST /v1/sign')
    return runCheck(signingClient(upstream, request), route, input as never, true);
  const timeoutMs = hostTimeoutOf(request)
    ? timeoutOf(upstream, request, 'other')
    : upstream.timeoutMs;
  return upstream.client.call(route, { ...input, ...(timeoutMs && { timeoutMs }) } as never);
}
