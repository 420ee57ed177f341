/**
 * Serves `POST /v1/sign` with the check of the library's `sign`.
 * @module
 */
import { decodeField, flagParam, validate } from '../../base/api-input.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { checkedSignature, type SignRequest } from '../../client/checks/signature.ts';
import type { HostChoice } from '../../client/dispatcher.ts';
import type { Signature } from '../../client/types.ts';
import { verifyRequest } from '../../mpc/api/requests.ts';
import { relayJson, type Upstream } from './relay.ts';
import type { AgentRequest } from './request.ts';

const signedFields = verifyRequest.omit({ signature: true }).loose();

/** As on a host, the body takes precedence over the query. @throws BAD_REQUEST, TOO_LARGE. */
async function parse({ query, body, binary }: AgentRequest): Promise<SignRequest> {
  const given = { message: '', ...query, ...body };
  const { key, message, encoding, hash, path } = validate('request', signedFields, given);
  if (binary !== undefined && binary.size > LIMITS.largeMessageBytes) {
    throw new BzzzError(
      'TOO_LARGE',
      `message size of ${binary.size} bytes exceeds the limit of ${LIMITS.largeMessageBytes}`,
      {
        hint: 'sign a digest of the message instead, such as its SHA-256 hash',
      },
    );
  }
  return {
    key: String(key),
    message: binary
      ? new Uint8Array(await binary.arrayBuffer())
      : decodeField('message', message, encoding),
    hash,
    path,
    fresh: body?.fresh === true || validate('query parameter fresh', flagParam, query.fresh),
  };
}

export async function relaySignature(
  upstream: Upstream,
  request: AgentRequest,
): Promise<Signature> {
  const sign = (choice: HostChoice) => relayJson<Signature>(upstream, request, choice);
  const client = upstream.client.hostClient(request.signal);
  return checkedSignature(client, await parse(request), sign, true);
}
