/**
 * The ACME front end. It passes requests through `Api.invoke` to the server in `src/ca/acme`, which
 * authenticates them by their signatures.
 * @module
 */
import type { Context } from 'hono';
import { z } from 'zod';
import type { Api, ApiRequest } from '../../api/api.ts';
import { checkMember } from '../../api/core/context.ts';
import { type Operation, operation } from '../../api/core/operation.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import type { BzzzError } from '../../base/errors.ts';
import { type AcmeResponse, problemResponse } from '../../ca/acme/problem.ts';

export interface AcmeFrontEndDeps {
  readonly api: Api;
  apiRequest(name: string, operation: Operation): ApiRequest;
  readBody(maxBytes: number): Promise<Uint8Array>;
}

/** All paths share one rate limit per client address. */
const NAME = 'ACME requests';

/**
 * It is not `isExpensive`, because anonymous clients would then compete with other signing for the
 * load shedder's one slot. The server limits its own concurrency, and holders audit what they sign.
 */
const acmeStep = operation({
  scope: 'open',
  budget: API_BUDGETS.acme,
  retry: 'if-unsent',
  trust: { oneHost: 'otherProtocol' },
  body: z.never(),
  binary: 'buffer',
  run({ node }, { params, bytes = new Uint8Array(), signal }) {
    checkMember(node);
    const { sender = '', host = '', method = '', path = '', contentType = '' } = params;
    const siteOwner = node.listenerCertificates.ownerOf(host);
    return node.acme.handle({ sender, siteOwner, method, path, contentType, body: bytes, signal });
  },
});

const toResponse = ({ status, headers, body }: AcmeResponse): Response =>
  new Response(body ?? null, { status, headers: { ...headers, 'cache-control': 'no-store' } });

export const acmeError = (error: BzzzError): Response => toResponse(problemResponse(error));

export const acmeEndpoint = (
  { api, apiRequest, readBody }: AcmeFrontEndDeps,
  { req }: Context,
) => ({
  name: NAME,
  operation: acmeStep,
  serve(): Promise<Response> {
    const request = apiRequest(NAME, acmeStep);
    const contentType = req.header('content-type') ?? '';
    const host = new URL(req.url).hostname;
    const params = {
      sender: request.sender,
      host,
      method: req.method,
      path: req.path,
      contentType,
    };
    const read = async () => ({ bytes: await readBody(acmeStep.budget.request.bytes) });
    return api.invoke(acmeStep, { ...request, params, readBody: read }, toResponse);
  },
});
