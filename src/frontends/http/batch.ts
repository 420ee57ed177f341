/**
 * Splits a batch into its requests, and streams their responses (base/batches.ts). The daemon and the
 * API agent share it.
 * @module
 */
import { randomUUID } from 'node:crypto';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { decodeField } from '../../base/api-input.ts';
import {
  BATCH_ID_HEADER,
  BATCH_ROUTES,
  BATCH_TYPE,
  BATCHED_HEADERS,
  type BatchRoute,
  isBatchRoute,
} from '../../base/batches.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { BatchedRequest } from '../../schemas/batch-schemas.ts';
import type { HttpContext } from './request.ts';
import { checkHeaders, checkUrl, type RouteFacts } from './strict-request.ts';

type Texts = Readonly<Record<string, string>>;

/** The response to one request of a batch. */
export interface BatchedResponse {
  readonly status: number;
  readonly headers?: Texts;
  /** Without line breaks. */
  readonly json: string;
}

/** One request of a batch. Only its route has been checked. */
export interface Item {
  readonly route: BatchRoute;
  readonly query: Texts;
  /** With lowercase names. */
  readonly headers: Texts;
  /** @throws BAD_REQUEST for a part that the route would ignore. */
  checkSyntax(route: RouteFacts & { readonly hasBody: boolean }): void;
  /** @throws BAD_REQUEST. */
  readBody(): { readonly value?: unknown; readonly bytes?: Uint8Array };
}

/** Returns the path of a request without its query string. */
export const pathOf = ({ path }: BatchedRequest): string => path.split('?', 1)[0] ?? '';

/** @throws BAD_REQUEST if a batch cannot have the request's route. */
export function itemOf(request: BatchedRequest): Item {
  const { method, path, headers: given = {}, body, bytes } = request;
  const pathname = pathOf(request);
  const route = `${method} ${pathname}`;
  if (!isBatchRoute(route)) {
    throw new BzzzError('BAD_REQUEST', `a batch cannot contain ${route.slice(0, 200)}`, {
      why: `it supports only ${BATCH_ROUTES.join(', ')}`,
    });
  }
  const parameters = new URLSearchParams(path.slice(pathname.length));
  const entries = Object.entries(given).map(([name, value]) => [name.toLowerCase(), value]);
  const headers: Texts = Object.fromEntries(entries);
  return {
    route,
    query: Object.fromEntries(parameters),
    headers,
    checkSyntax(facts) {
      checkUrl(path, parameters);
      const other = Object.keys(headers).find((name) => !BATCHED_HEADERS.includes(name));
      if (other !== undefined)
        throw new BzzzError('BAD_REQUEST', `a request in a batch cannot have the header ${other}`);
      checkHeaders(headers, facts);
      const bodies = Number(body !== undefined) + Number(bytes !== undefined);
      if (bodies === Number(facts.hasBody)) return;
      const wanted = facts.hasBody ? 'either "body" or "bytes"' : 'neither "body" nor "bytes"';
      throw new BzzzError('BAD_REQUEST', `${route} must have ${wanted}`);
    },
    readBody: () =>
      bytes === undefined ? { value: body } : { bytes: decodeField('bytes', bytes, 'base64') },
  };
}

const lineOf = (index: number, { status, headers, json }: BatchedResponse): string =>
  `{"index":${index},"status":${status},${headers ? `"headers":${JSON.stringify(headers)},` : ''}"body":${json}}\n`;

/** The running batches of one server. */
export class Batches {
  /** The requests that have not finished, by the batch's ID. Only its client learns that ID. */
  readonly #running = new Map<string, Map<number, AbortController>>();

  /**
   * Starts all requests in the same turn of the event loop, so that they can share a signing session or a
   * commit. Resolves when the last one has finished.
   * @param signal aborts all of them.
   * @param serve must not reject.
   */
  async run(
    { env: { outgoing } }: HttpContext,
    requests: readonly BatchedRequest[],
    signal: AbortSignal,
    serve: (request: BatchedRequest, signal: AbortSignal) => Promise<BatchedResponse>,
  ): Promise<Response> {
    if (signal.aborted) throw toBzzzError(signal.reason, 'INTERRUPTED');
    const id = randomUUID();
    const open = new Map<number, AbortController>();
    const abortAll = (): void => {
      for (const one of open.values()) one.abort(signal.reason);
    };
    let lines = '';
    const flush = (): void => {
      if (lines !== '' && open.size > 0) outgoing.write(lines);
      lines = '';
    };
    // The last header turns off nginx's response buffer.
    const headers = {
      'content-type': BATCH_TYPE,
      [BATCH_ID_HEADER]: id,
      'x-accel-buffering': 'no',
    };
    outgoing.writeHead(200, headers).flushHeaders();
    this.#running.set(id, open);
    signal.addEventListener('abort', abortAll);
    try {
      await Promise.all(
        requests.map(async (request, index) => {
          const abort = new AbortController();
          open.set(index, abort);
          const response = await serve(request, abort.signal);
          open.delete(index);
          // Responses that finish together share a packet, so that the client's next calls do too.
          if (lines === '') setImmediate(flush);
          lines += lineOf(index, response);
          if (open.size === 0) outgoing.end(lines);
        }),
      );
    } finally {
      this.#running.delete(id);
      signal.removeEventListener('abort', abortAll);
    }
    return RESPONSE_ALREADY_SENT;
  }

  /** Does for these requests what a disconnect does for all. Those that have finished are ignored. */
  cancel({ env: { outgoing } }: HttpContext, id: string, indexes: readonly number[]): Response {
    const reason = new BzzzError('INTERRUPTED', 'the client canceled the request');
    for (const index of indexes) this.#running.get(id)?.get(index)?.abort(reason);
    outgoing.writeHead(204).end();
    return RESPONSE_ALREADY_SENT;
  }
}
