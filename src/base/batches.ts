/**
 * The format of `POST /v1/batch`, which carries independent requests. Its response has one line of
 * JSON for each, in the order in which they finish.
 * @module
 */
import { BzzzError } from './errors.ts';

export const BATCH_PATH = '/v1/batch';
export const BATCH_TYPE = 'application/x-ndjson';
/** A daemon that accepts batches has this header in its responses. Its value is the most requests. */
export const BATCH_LIMIT_HEADER = 'bzzz-batch-limit';
/** Names a running batch, so that its client can cancel some of the requests. */
export const BATCH_ID_HEADER = 'bzzz-batch-id';

export const BATCH_REQUESTS = 64;
/** The largest file that a batch reads. A larger one would delay the responses behind it. */
export const BATCH_CONTENT_BYTES = 32_768;

export const BATCH_ROUTES = [
  'POST /v1/sign',
  'POST /v1/records/put',
  'DELETE /v1/records',
  'GET /v1/records/get',
  'GET /v1/records/resolve',
] as const;

export type BatchRoute = (typeof BATCH_ROUTES)[number];

export const isBatchRoute = (route: string): route is BatchRoute =>
  BATCH_ROUTES.includes(route as BatchRoute);

/** The headers that one request of a batch can have. All others apply to the whole batch. */
export const BATCHED_HEADERS: readonly string[] = [
  'idempotency-key',
  'x-bzzz-operation',
  'x-bzzz-public-key',
];

/** Refuses a request of a batch that may succeed alone. Nothing was done, so it is not audited. */
export const sendAlone = (code: 'BAD_REQUEST' | 'TOO_LARGE', message: string): BzzzError =>
  new BzzzError(code, message, {
    hint: 'send this request outside a batch',
    details: { alone: true },
  });

/** With this header (RFC 7240), as in a batch, a request that would wait for approvers is refused. */
export const NO_WAIT = { prefer: 'wait=0' } as const;

/** The client repeats such a request on a connection of its own, where it delays no other. */
export const sendToWait = (key: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `this request for key ${key} must wait for approval`, {
    hint: 'send it outside a batch, and without the header Prefer',
    details: { alone: true, needsApproval: true },
  });
