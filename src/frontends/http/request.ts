/**
 * Translates an HTTP request into an `ApiRequest`. The body is not read until `Api.invoke` asks for
 * it.
 * @module
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Context } from 'hono';
import type { ApiRequest, RequestBody } from '../../api/api.ts';
import type { Operation } from '../../api/core/operation.ts';
import { clientIdentity } from '../../auth/client-identity.ts';
import type { RequestKind } from '../../auth/listener/request-slots.ts';
import type { Grant } from '../../auth/scope.ts';
import { NO_WAIT } from '../../base/batches.ts';
import { BzzzError } from '../../base/errors.ts';
import { parseJsonBytes } from '../../base/json-text.ts';
import type { Clock } from '../../base/ports.ts';
import { KEY_NAME_HEADER } from '../../client/key-selection.ts';
import { onAbort } from '../../client/signals.ts';
import { IDEMPOTENCY_HEADER } from '../../schemas/idempotency-key.ts';
import { excessOf, measureJson } from '../../system/limits/measure.ts';
import { contentBody, messageBody, readBody } from './body.ts';
import { withHeaderKey } from './key-header.ts';
import { checkRequest } from './strict-request.ts';

export interface HttpEnv {
  Bindings: { incoming: IncomingMessage; outgoing: ServerResponse };
  Variables: { grant: Grant };
}
export type HttpContext = Context<HttpEnv>;

/** How long to wait for the body of a refused request, which is needed only for the audit event. */
const PEEK_BODY_MS = 500;

/** @param name the route, such as `GET /v1/keys/:name`. */
export function apiRequest(
  c: HttpContext,
  name: string,
  operation: Operation,
  clock: Clock,
): ApiRequest {
  const { incoming, outgoing } = c.env;
  // Node joins the values of a repeated header, except for cookies.
  const header = (field: string) => incoming.headers[field] as string | undefined;
  return {
    grant: c.get('grant'),
    identity: clientIdentity(c.get('grant'), header),
    sender: senderOf(c),
    name,
    label: `${name.split(' ')[0]} ${c.req.path}`,
    params: c.req.param(),
    query: c.req.query() as Record<string, string>,
    idempotencyKey: header(IDEMPOTENCY_HEADER),
    noWait: header('prefer') === NO_WAIT.prefer,
    signal: abortSignal(c),
    async readBody() {
      const body = await parseBody(operation, incoming);
      return { ...body, value: withHeaderKey(name, body.value, header(KEY_NAME_HEADER)) };
    },
    peekBody: () => peekBody(operation, incoming, clock),
    // Bodies may be streamed, so their size is known only when the response ends.
    onTransferred(listener) {
      const { socket } = incoming;
      const transferred = (): number => socket.bytesRead + socket.bytesWritten;
      const before = transferred();
      outgoing.once('close', () => listener(transferred() - before));
    },
  };
}

/**
 * Identifies the client for rate limiting. Each unauthenticated IP address has its own limits, so
 * that other clients cannot lock out a health probe.
 */
export function senderOf(c: HttpContext): string {
  const grant = c.get('grant');
  if (grant === 'anyone') return `client ${c.env.incoming.socket.remoteAddress}`;
  return typeof grant === 'string' ? grant : (grant.sender ?? grant.actor);
}

/** Returns the kind of concurrency slot that an operation takes. */
export function slotKindOf({ retry, isWaiting }: Operation): RequestKind {
  if (retry === 'joined') return 'key operation';
  return isWaiting ? 'lock request' : 'request';
}

/** Like {@link apiRequest}, for a route of the native API, which refuses what it would ignore. */
export const nativeRequest = (
  c: HttpContext,
  name: string,
  operation: Operation,
  clock: Clock,
): ApiRequest => ({
  ...apiRequest(c, name, operation, clock),
  checkSyntax: () =>
    checkRequest(c, c.env.incoming, {
      name,
      retry: operation.retry,
      hasBody: operation.body !== undefined,
    }),
});

/**
 * Returns a signal that aborts if the connection closes before the response is sent, or if the
 * client's token is revoked or expires.
 */
function abortSignal(c: HttpContext): AbortSignal {
  const { outgoing } = c.env;
  const grant = c.get('grant');
  const tokenEnded = typeof grant === 'string' ? undefined : grant.ended;
  const abort = new AbortController();
  // Avoid `AbortSignal.any`, which would keep each request's signal in memory for as long as the
  // token lives.
  const stopListening = onAbort(() => abort.abort(tokenEnded?.reason), tokenEnded);
  const onClose = (): void => {
    stopListening();
    if (!outgoing.writableFinished) {
      abort.abort(new BzzzError('INTERRUPTED', 'the client disconnected'));
    }
  };
  if (outgoing.destroyed) onClose();
  else outgoing.once('close', onClose);
  return abort.signal;
}

/** @throws BAD_REQUEST, UNSUPPORTED_MEDIA, TOO_LARGE. */
export async function parseBody(
  { binary, budget }: Pick<Operation, 'binary' | 'budget'>,
  incoming: IncomingMessage,
): Promise<RequestBody> {
  const type = (incoming.headers['content-type'] ?? '').split(';')[0]?.trim().toLowerCase();
  const limit = budget.request;
  if (binary !== undefined && type === 'application/octet-stream') {
    if (binary === 'message') return messageBody(incoming);
    if (binary === 'stream') return contentBody(incoming);
    return { bytes: await readBody(incoming, limit.bytes) };
  }
  if (type !== 'application/json') {
    throw new BzzzError(
      'UNSUPPORTED_MEDIA',
      type === '' ? 'missing content type' : `unsupported content type ${type}`,
      {
        hint: `send application/json${binary ? ' or application/octet-stream' : ''}`,
      },
    );
  }
  return { value: parseJson(await readBody(incoming, limit.bytes), limit) };
}

/** @throws BAD_REQUEST if the body is not JSON, or has more items than the limit allows. */
export function parseJson(bytes: Uint8Array, limit: Operation['budget']['request']): unknown {
  const excess = bytes.length > limit.items ? excessOf(measureJson(bytes), limit) : undefined;
  if (excess !== undefined)
    throw new BzzzError('BAD_REQUEST', `request body is too large: ${excess}`);
  return parseJsonBytes(bytes, 'request body');
}

/**
 * Reads the JSON body of a refused request. Returns undefined if the body is invalid or slow, or if
 * the client is holding it back with `Expect: 100-continue`.
 */
function peekBody(operation: Operation, incoming: IncomingMessage, clock: Clock): Promise<unknown> {
  const { expect, 'content-type': type = '' } = incoming.headers;
  if (expect !== undefined || !/^application\/json/i.test(type)) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const cancel = clock.after(PEEK_BODY_MS, () => resolve(undefined));
    parseBody(operation, incoming)
      .then(
        ({ value }) => resolve(value),
        () => resolve(undefined),
      )
      .finally(cancel);
  });
}

/** The request id and timestamp for a response body. A well-formed `X-Request-Id` is echoed. */
export function responseMeta(c: HttpContext, clock: Clock): { requestId: string; wallMs: number } {
  const given = String(c.env.incoming.headers['x-request-id'] ?? '');
  return { requestId: /^[\w.-]{1,64}$/.test(given) ? given : randomUUID(), wallMs: clock.wallMs() };
}
