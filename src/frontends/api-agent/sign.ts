/**
 * Serves `POST /v1/sign` with the check of the library's `sign`.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { withPinnedKey } from '../../client/checks/pinned-request.ts';
import { checkedSignature } from '../../client/checks/signature.ts';
import type { PinnedKey } from '../../client/known-names.ts';
import { signRequestOf } from '../../client/signed-response.ts';
import type { Signature } from '../../client/types.ts';
import { relayJson, type Upstream } from './relay.ts';
import type { AgentRequest } from './request.ts';

/** @throws BAD_REQUEST, TOO_LARGE. */
async function parse({
  query,
  body,
  binary,
}: AgentRequest): Promise<ReturnType<typeof signRequestOf>> {
  const request = signRequestOf(query, body);
  if (binary === undefined) return request;
  if (binary.size > LIMITS.largeMessageBytes) {
    throw new BzzzError(
      'TOO_LARGE',
      `message size of ${binary.size} bytes exceeds the limit of ${LIMITS.largeMessageBytes}`,
      {
        hint: 'sign a digest of the message instead, such as its SHA-256 hash',
      },
    );
  }
  return { ...request, message: new Uint8Array(await binary.arrayBuffer()) };
}

export async function relaySignature(
  upstream: Upstream,
  request: AgentRequest,
): Promise<Signature> {
  const client = upstream.client.hostClient(request.signal);
  const parsed = await parse(request);
  const send = (pinned: AgentRequest, key?: PinnedKey) =>
    checkedSignature(client, key ?? parsed.key, parsed, (choice) =>
      relayJson(upstream, pinned, choice),
    );
  // The program would not see the warning that only one host reports the key.
  return withPinnedKey(client, request.route, request, send, { mayFallBack: false });
}
