/**
 * The API agent's HTTP application: an authenticating reverse proxy for the native API. It serves
 * only declared routes, because the declaration says which check a response needs.
 * @module
 */

import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import type { IncomingMessage, RequestListener } from 'node:http';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { getRequestListener } from '@hono/node-server';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { Hono } from 'hono';
import { closeIfUnread } from '../../auth/listener/lingering-close.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { routeOf } from '../../client/declarations.ts';
import { BINDINGS } from '../../client/routes/bindings.ts';
import { DECLARED } from '../../client/routes/declared.ts';
import { isLoopback } from '../../config/http-listen.ts';
import { SIZE_HEADER } from '../http/body.ts';
import { errorBody, errorHeaders, ucxiEnvelope } from '../http/envelopes.ts';
import { type HttpContext, type HttpEnv, responseMeta } from '../http/request.ts';
import { weightOf } from '../http-agent/listener.ts';
import { checkedResult } from './checked.ts';
import { relayEvents } from './events.ts';
import { type Reply, relay, replyBehind, type Upstream, withKeyId } from './relay.ts';
import { type AgentRequest, readRequest } from './request.ts';

interface AppDeps extends Upstream {
  readonly clock: Clock;
  /** A private directory for large uploads. */
  readonly spoolDir: string;
  readonly hasToken: (incoming: IncomingMessage) => boolean;
  /** Receives the failures of authenticated requests. */
  readonly report: (text: string) => void;
}

const SERVED: readonly string[] = [...Object.keys(DECLARED), 'GET /openapi.json'];
/** With pipelining, the limit on connections does not bound the requests. */
const MAX_REQUESTS = LIMITS.agentRequests;
/** A download is cut off after this time without progress. */
const IDLE_MS = 60_000;

/** Web pages are refused even with the token. The `Host` header reveals DNS rebinding. */
function admit({ hasToken }: AppDeps, incoming: IncomingMessage): void {
  const { host = '', origin } = incoming.headers;
  if (origin !== undefined || !isLoopback(host.toLowerCase().replaceAll(/^\[|\]$|\]?:\d+$/g, ''))) {
    throw new BzzzError('UNAUTHORISED', 'the agent does not serve web pages', {
      why: 'the request has an Origin header, or its Host header is not a loopback address',
      hint: 'send the request to BZZZ_API_URL, without an Origin header',
    });
  }
  if (hasToken(incoming)) return;
  throw new BzzzError('NO_TOKEN', "the request lacks the agent's token", {
    why: 'the agent accepts only its own token, which changes at each start',
    hint: 'send the header "Authorization: Bearer TOKEN" with the value of BZZZ_API_TOKEN',
  });
}

function unknownRoute({ req: { method, path }, env }: HttpContext): BzzzError {
  const allowed = ['DELETE', 'GET', 'HEAD', 'POST']
    .filter(
      (one) => !path.endsWith('/') && SERVED.includes(routeOf(one === 'HEAD' ? 'GET' : one, path)),
    )
    .join(', ');
  if (allowed !== '') env.outgoing.setHeader('allow', allowed);
  return new BzzzError('NOT_FOUND', `unknown route ${method} ${path}`, {
    ...(allowed !== '' && { why: `this path supports only ${allowed}` }),
    hint: 'see /openapi.json for the list of routes',
    details: { unknownRoute: path },
  });
}

const jsonReply = (status: number, value: unknown, headers: Reply['headers'] = {}): Reply => ({
  status,
  headers: { ...headers, 'content-type': 'application/json' },
  body: Buffer.from(JSON.stringify(value)),
});

async function send({ env }: HttpContext, { status, headers, body }: Reply): Promise<void> {
  const { incoming, outgoing } = env;
  const isBuffered = body instanceof Uint8Array;
  const isHead = incoming.method === 'HEAD';
  const length = isBuffered ? body.length : isHead ? Number(headers[SIZE_HEADER]) : undefined;
  closeIfUnread(incoming, outgoing);
  outgoing.writeHead(status, {
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...headers,
    ...(Number.isInteger(length) && { 'content-length': length }),
  });
  if (isHead) outgoing.end();
  else if (isBuffered) outgoing.end(body);
  else await pipeline(body, outgoing.setTimeout(IDLE_MS));
}

async function serve(deps: AppDeps, c: HttpContext, request: AgentRequest): Promise<void> {
  const { client, clock } = deps;
  const { route } = request;
  const { status = 200, envelope, isEventStream } = BINDINGS[route] ?? {};
  const checked = checkedResult(deps, request);
  if (checked !== undefined) {
    const result = await checked;
    const body = envelope ? ucxiEnvelope(result, status, responseMeta(c, clock)) : result;
    await send(c, jsonReply(status, body));
  } else if (isEventStream) {
    await relayEvents({ dispatcher: client.dispatcher, clock }, request, c.env.outgoing);
  } else await send(c, await withKeyId(deps, request, (pinned) => relay(deps, pinned)));
}

function errorReply({ clock }: AppDeps, c: HttpContext, error: BzzzError, ucxi: boolean): Reply {
  const body = errorBody(error, { path: c.req.path, ...responseMeta(c, clock), ucxi });
  return jsonReply(error.http, body, errorHeaders(error, c.req.header('authorization')));
}

export function apiAgentApp(deps: AppDeps): RequestListener {
  let running = 0;
  async function handle(c: HttpContext, route?: string): Promise<Response> {
    const { incoming, outgoing } = c.env;
    let isAdmitted = false;
    let file: string | undefined;
    const newFile = (): string => (file ??= join(deps.spoolDir, randomUUID()));
    try {
      admit(deps, incoming);
      isAdmitted = true;
      running += weightOf(incoming);
      if (running > MAX_REQUESTS) {
        throw new BzzzError('BUSY', 'the agent is busy', {
          why: `it serves at most ${MAX_REQUESTS} requests at once, and fewer large ones`,
        });
      }
      if (route === undefined) throw unknownRoute(c);
      await serve(deps, c, await readRequest(c, route, newFile));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (isAdmitted && !outgoing.destroyed)
        deps.report(`${c.req.method} ${c.req.path}: ${errorText(error)}`);
      const ucxi = isAdmitted && BINDINGS[route ?? '']?.envelope !== undefined;
      // An incomplete response must not look complete.
      if (outgoing.headersSent) outgoing.destroy();
      else await send(c, replyBehind(error) ?? errorReply(deps, c, error, ucxi));
    } finally {
      if (isAdmitted) running -= weightOf(incoming);
      if (file !== undefined) await rm(file, { force: true });
    }
    return RESPONSE_ALREADY_SENT;
  }
  const app = new Hono<HttpEnv>().notFound((c) => handle(c));
  for (const route of SERVED) {
    const [method = '', path = ''] = route.split(' ');
    app.on(method, path.replaceAll(/\{(\w+)\}/g, ':$1'), (c) => handle(c, route));
  }
  return getRequestListener(app.fetch, {
    overrideGlobalObjects: false,
    autoCleanupIncoming: false,
  });
}
