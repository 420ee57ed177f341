/**
 * The daemon's routes for batches. Each request of a batch takes its own concurrency slot and goes
 * through `Api.invoke`, and shares only the connection and the authentication with the others.
 * @module
 */
import type { Api, ApiRequest } from '../../api/api.ts';
import { cancelBatched, openBatch } from '../../api/operations/batches.ts';
import { ROUTES } from '../../api/routes.ts';
import type { Callers } from '../../auth/listener/callers.ts';
import { decodeField } from '../../base/api-input.ts';
import { BATCH_PATH } from '../../base/batches.ts';
import { assert, BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { OPERATION_HEADER, OPERATION_ID } from '../../base/token-text.ts';
import type { Evidence } from '../../mpc/policy/guard.ts';
import type { BatchedRequest } from '../../schemas/batch-schemas.ts';
import { IDEMPOTENCY_HEADER } from '../../schemas/idempotency-key.ts';
import { type BatchedResponse, type Batches, itemOf, pathOf } from './batch.ts';
import { errorBody, errorHeaders, logError, ucxiEnvelope } from './envelopes.ts';
import { type HttpContext, nativeRequest, responseMeta, slotKindOf } from './request.ts';

interface BatchDeps {
  readonly api: Api;
  readonly clock: Clock;
  readonly log: Logger;
  readonly callers: Pick<Callers, 'takeSlot'>;
  readonly batches: Batches;
}

/** What the requests of one batch share. */
interface Batch {
  readonly c: HttpContext;
  readonly outer: ApiRequest;
  readonly requestId: string;
  readonly evidence: readonly Evidence[];
}

const BY_NAME = new Map(ROUTES.map((route) => [route.name, route]));

async function serveItem(
  { api, clock, log, callers }: BatchDeps,
  { c, outer, requestId, evidence }: Batch,
  given: BatchedRequest,
  signal: AbortSignal,
): Promise<BatchedResponse> {
  const { grant, sender } = outer;
  let ucxi = false;
  let release: (() => void) | undefined;
  try {
    const item = itemOf(given);
    const route = BY_NAME.get(item.route);
    assert(route !== undefined, 'a batch has only routes of the API');
    const { name, operation, status } = route;
    const shared = evidence[given.evidence ?? -1];
    let charge: ((bytes: number) => void) | undefined;
    const request: ApiRequest = {
      grant,
      sender,
      name,
      label: name,
      identity: {
        ...outer.identity,
        operationId: item.headers[OPERATION_HEADER]?.match(OPERATION_ID)?.[0],
      },
      query: item.query,
      idempotencyKey: item.headers[IDEMPOTENCY_HEADER],
      signal,
      batch: { evidence: shared },
      noWait: true,
      checkSyntax() {
        item.checkSyntax({ name, retry: operation.retry, hasBody: operation.body !== undefined });
        if (given.evidence !== undefined && (shared === undefined || operation.retry !== 'joined'))
          throw new BzzzError('BAD_REQUEST', `invalid evidence ${given.evidence} for ${name}`);
      },
      readBody: item.readBody,
      peekBody: async () => given.body,
      onTransferred: (listener) => {
        charge = listener;
      },
    };
    try {
      release = await callers.takeSlot(grant, slotKindOf(operation));
    } catch (thrown) {
      api.reportRejection(operation, request, toBzzzError(thrown));
      throw thrown;
    }
    ucxi = route.envelope === 'ucxi';
    const json = await api.invoke(operation, request, (result) =>
      JSON.stringify(
        ucxi ? ucxiEnvelope(result, status, { requestId, wallMs: clock.wallMs() }) : result,
      ),
    );
    charge?.(json.length + (given.bytes ?? JSON.stringify(given.body ?? '')).length);
    return { status, json };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    const at = { path: pathOf(given), requestId, wallMs: clock.wallMs(), ucxi };
    logError(log, grant, error, at);
    const headers = errorHeaders(error, c.env.incoming.headers.authorization);
    return { status: error.http, headers, json: JSON.stringify(errorBody(error, at)) };
  } finally {
    release?.();
  }
}

function serveBatch(c: HttpContext, deps: BatchDeps): Promise<Response> {
  const { api, clock, batches } = deps;
  const outer = nativeRequest(c, `POST ${BATCH_PATH}`, openBatch, clock);
  return api.invoke(openBatch, outer, ({ requests, evidence: statements = [] }) => {
    // The requests that a statement covers share one object, so that it is verified once.
    const evidence = statements.map((text) => ({
      request: decodeField('evidence', text, 'base64'),
      approvals: [],
    }));
    const batch = { c, outer, requestId: responseMeta(c, clock).requestId, evidence };
    return batches.run(c, requests, outer.signal, (request, signal) =>
      serveItem(deps, batch, request, signal),
    );
  });
}

function serveCancel(c: HttpContext, { api, clock, batches }: BatchDeps): Promise<Response> {
  const request = nativeRequest(c, `DELETE ${BATCH_PATH}/:id`, cancelBatched, clock);
  return api.invoke(cancelBatched, request, ({ id, indexes }) => batches.cancel(c, id, indexes));
}

export const BATCH_ENDPOINTS = [
  { method: 'POST', path: BATCH_PATH, operation: openBatch, serve: serveBatch },
  { method: 'DELETE', path: `${BATCH_PATH}/:id`, operation: cancelBatched, serve: serveCancel },
].map((route) => ({ ...route, name: `${route.method} ${route.path}` }));
