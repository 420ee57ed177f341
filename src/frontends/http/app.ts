/**
 * The control API as a Hono application, which server.ts runs. It checks each request against the
 * schemas of its route, calls the route's handler, and formats the result or the error.
 * @module
 */
import { randomBytes, randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { type Context, Hono, type Next } from 'hono';
import type { z } from 'zod';
import { actOfCall, namesKeyInBody } from '../../api/call-acts.ts';
import { type EventQuery, eventFilter, eventFor, eventQuery } from '../../api/event-filter.ts';
import { actOfRead, READ_ROUTES } from '../../api/read-acts.ts';
import { type Call, flagParam, type Route } from '../../api/route.ts';
import { auditRoutes } from '../../api/routes-audit.ts';
import { backendRoutes } from '../../api/routes-backends.ts';
import { keyLifeRoutes } from '../../api/routes-key-life.ts';
import { keyRoutes } from '../../api/routes-keys.ts';
import { leaderRoutes } from '../../api/routes-leader.ts';
import { nodeRoutes } from '../../api/routes-node.ts';
import { operationRoutes } from '../../api/routes-operations.ts';
import { recordRoutes } from '../../api/routes-records.ts';
import { rosterRoutes } from '../../api/routes-roster.ts';
import { sessionRoutes } from '../../api/routes-sessions.ts';
import { setupRoutes } from '../../api/routes-setup.ts';
import { tokenRoutes } from '../../api/routes-tokens.ts';
import { Turns } from '../../api/turns.ts';
import type { AuditEvent } from '../../audit/row.ts';
import type { Callers } from '../../auth/listener/callers.ts';
import { closeIfUnread } from '../../auth/listener/lingering-close.ts';
import { checkScope, checkTarget, type Grant, type Scope } from '../../auth/scope.ts';
import { type Budget, ROUTE_BUDGETS, type RouteName, UNKNOWN_BUDGET } from '../../base/budgets.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { expectedValueText } from '../../base/schema-errors.ts';
import { IDEMPOTENCY_HEADER } from '../../node/schemas/idempotency-key.ts';
import type { ReadinessDocument } from '../../node/schemas/schemas.ts';
import type { NodeServices } from '../../node/schemas/services.ts';
import { excessOf, measureJson } from '../../system/limits/measure.ts';
import { budgetOf, RouteDispatcher } from '../../system/limits/route-dispatcher.ts';
import { runAs } from '../../system/limits/sender.ts';
import { bodyOfParts, bodyParts, messageBody, partsUntil, readBody, TYPE_HEADER } from './body.ts';
import { eventStream, parseEventId } from './event-stream.ts';
import { type FailureContext, failureDocument, failureHeaders, ucxiDocument } from './failure.ts';
import { openApiDocument } from './openapi.ts';
import { PAGE_PATHS, pageFile } from './page-files.ts';
import { SSE_HEADERS } from './sse-body.ts';
import { watchQuery, watchStream } from './watch-stream.ts';

/** All routes except those that `createApp` adds for answers in other formats. */
export const ROUTES: readonly Route[] = [
  ...nodeRoutes,
  ...setupRoutes,
  ...rosterRoutes,
  ...leaderRoutes,
  ...keyRoutes,
  ...keyLifeRoutes,
  ...sessionRoutes,
  ...recordRoutes,
  ...operationRoutes,
  ...backendRoutes,
  ...auditRoutes,
  ...tokenRoutes,
];

export interface AppDependencies {
  /** What answers now. Before the host belongs to a cluster that is not the node. */
  services(): Promise<NodeServices>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Writes an act to the audit log. Must not throw. */
  readonly record: (act: AuditEvent) => void;
  /** Whether reads of content are recorded too. @default never */
  readonly auditsReads?: (() => boolean) | undefined;
  readonly version: string;
  readonly heartbeatMs: number;
  readonly callers: Pick<Callers, 'grantOf' | 'begin'>;
  /** Aborts when the server stops, which ends the event streams. */
  readonly stopping: AbortSignal;
}

type Env = {
  Bindings: { incoming: IncomingMessage; outgoing: ServerResponse };
  /** `result` and `error` say how a request ended, for the audit log. */
  Variables: { granted: Grant; result: unknown; error: BzzzError | undefined };
};
type Ctx = Context<Env>;
type Handler = (c: Ctx) => Response | Promise<Response>;

/** What `createApp` adds to the table of routes. */
const FURTHER: ReadonlyMap<string, Scope> = new Map<string, Scope>([
  ['/v1/events', 'read'],
  ['/v1/records/watch', 'read'],
  ['/v1/records/content', 'read'],
  ['/metrics', 'read'],
  ['/openapi.json', 'read'],
  ['/readyz', 'open'],
  ...PAGE_PATHS.map((path) => [path, 'open'] as const),
]);
const STREAMS: ReadonlySet<string> = new Set(['/v1/events', '/v1/records/watch']);

/** Whether a route reports errors in an envelope of the UCXI protocol. */
const isUcxi = (name: string): boolean =>
  name === 'GET /v1/records/watch' ||
  name === 'GET /v1/records/content' ||
  ROUTES.some((route) => route.name === name && route.wrapping === 'ucxi');

const REFUSED_BODY_MS = 500;
const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** A server needs one application, because event ids contain a random number that is made here. */
export function createApp(deps: AppDependencies): Hono<Env> {
  const app = new Hono<Env>();
  app.use(async (c, next) => {
    await next();
    closeIfUnread(c.env.incoming, c.env.outgoing);
    // Hono answers HEAD with the route for GET, and drops the body without releasing its source.
    if (c.env.incoming.method === 'HEAD') await c.res.body?.cancel();
  });
  for (const [name, action] of Object.entries(READ_ROUTES)) {
    app.get(name.slice('GET '.length), (c, next) => auditRead(deps, action, c, next));
  }
  app.use((c, next) => admit(deps, c, next));
  const dispatcher = new RouteDispatcher(deps.clock);
  const dispatch = async (name: string, budget: Budget, c: Ctx, handle: Handler) => {
    const account = { sender: senderOf(c), name, budget };
    try {
      return await dispatcher.dispatch(account, c.env, async () => handle(c));
    } catch (thrown) {
      const at = contextOf(deps, c, isUcxi(name));
      return runAs(account.sender, () => refuse(deps, c, toBzzzError(thrown), at));
    }
  };
  const on = (name: RouteName, handle: Handler): void => {
    const [method = '', path = ''] = name.split(' ');
    const budget = budgetOf(name);
    app.on(method, path, (c) => dispatch(name, budget, c, handle));
  };
  const turns = new Turns({ clock: deps.clock, nextTurn: () => setImmediate() });
  for (const route of ROUTES) {
    on(route.name, (c) => serve(deps, turns, route, c));
  }
  const run = randomBytes(6).toString('hex');
  on('GET /v1/events', (c) => serveEvents(deps, run, c));
  on('GET /v1/records/watch', (c) => serveWatch(deps, c));
  on('GET /v1/records/content', (c) => serveContent(deps, turns, c));
  on('GET /readyz', (c) => serveReadiness(deps, c));
  on('GET /metrics', async (c) => {
    const text = await (await deps.services()).metricsText();
    return c.body(text, 200, { 'content-type': METRICS_TYPE });
  });
  for (const path of PAGE_PATHS) {
    on(`GET ${path}`, async (c) => {
      const { bytes, headers } = await pageFile(path, c.req.header('accept-encoding'));
      return c.body(new Uint8Array(bytes), 200, headers);
    });
  }
  const document = openApiDocument(ROUTES, deps.version);
  on('GET /openapi.json', (c) => c.json(document));
  const notFound: Handler = (c) => {
    // Releases answer a wrong method with 404, so it cannot become 405.
    const allowed = methodsAt(c.req.path).join(', ');
    if (allowed !== '') c.header('allow', allowed);
    const error = new BzzzError('NOT_FOUND', `no route ${c.req.method} ${c.req.path}`, {
      ...(allowed === '' ? {} : { why: `this path only takes ${allowed}` }),
      hint: 'GET /openapi.json lists all routes',
    });
    return refuse(deps, c, error, contextOf(deps, c, false));
  };
  app.notFound((c) => dispatch('unknown routes', UNKNOWN_BUDGET, c, notFound));
  app.onError((thrown, c) => refuse(deps, c, toBzzzError(thrown), contextOf(deps, c, false)));
  return app;
}

/** The methods for which a path has a route. */
function methodsAt(path: string): readonly string[] {
  const segments = path.split('/');
  const methods = Object.keys(ROUTE_BUDGETS).flatMap((name) => {
    const [method = '', template = ''] = name.split(' ');
    const wanted = template.split('/');
    const fits =
      wanted.length === segments.length &&
      wanted.every((part, i) => (part.startsWith(':') ? segments[i] !== '' : part === segments[i]));
    if (!fits) return [];
    return method === 'GET' ? ['GET', 'HEAD'] : [method];
  });
  return [...new Set(methods)].sort();
}

/** Strangers are told apart by their address, so that none can use up the budget of a probe. */
function senderOf(c: Ctx): string {
  const granted = c.get('granted') ?? 'anyone';
  if (granted === 'anyone') return `client ${c.env.incoming.socket.remoteAddress}`;
  return typeof granted === 'string' ? granted : (granted.sender ?? granted.actor);
}

/** Finds out who asks. Strangers get to nothing but what is open, not even to `no route`. */
async function admit(deps: AppDependencies, c: Ctx, next: Next): Promise<void> {
  const { incoming, outgoing } = c.env;
  const granted = await deps.callers.grantOf(incoming, outgoing);
  c.set('granted', granted);
  const { path } = c.req;
  const scope = FURTHER.get(path);
  if (scope !== undefined) checkScope(scope, granted, `${c.req.method} ${path}`);
  else if (path !== '/livez') checkScope('read', granted === 'anyone' ? granted : 'owner', path);
  const end = await deps.callers.begin(granted, STREAMS.has(path) ? 'stream' : 'request');
  if (outgoing.destroyed) end();
  else outgoing.once('close', end);
  // The token may have ended while the request waited for its turn.
  if (typeof granted !== 'string') granted.ended.throwIfAborted();
  await next();
}

/** Records a read before its answer is sent, however it ended. Strangers get no rows. */
async function auditRead(deps: AppDependencies, action: string, c: Ctx, next: Next): Promise<void> {
  const [address, id] = [c.req.query('address'), c.req.param('id')];
  await next();
  const { granted = 'anyone', result, error } = c.var;
  if (granted === 'anyone' || deps.auditsReads?.() !== true) return;
  runAs(senderOf(c), () => deps.record(actOfRead(action, { granted, address, id, result, error })));
}

function contextOf(deps: AppDependencies, c: Ctx, ucxi: boolean): FailureContext {
  const given = c.req.header('x-request-id') ?? '';
  return {
    path: c.req.path,
    requestId: /^[\w.-]{1,64}$/.test(given) ? given : randomUUID(),
    wallMs: deps.clock.wallMs(),
    ucxi,
  };
}

async function serve(deps: AppDependencies, turns: Turns, route: Route, c: Ctx): Promise<Response> {
  const at = contextOf(deps, c, route.wrapping === 'ucxi');
  const received: Received = {};
  const record = (result: unknown, error?: BzzzError): void => {
    c.set('result', result);
    const granted = c.get('granted');
    const { call, body } = received;
    const unchecked = [c.req.query(), body?.json];
    const act = actOfCall(route, {
      granted,
      params: c.req.param(),
      call,
      unchecked,
      result,
      error,
    });
    if (act !== undefined) deps.record(act);
  };
  try {
    const call = await callOf(deps, route, c, received);
    if (route.stream !== undefined && acceptsOctets(c)) {
      const answer = await octetsOf(c, await inTurn(turns, route, call, route.stream));
      record(undefined);
      return answer;
    }
    const result = await inTurn(turns, route, call, route.handle);
    record(result);
    const document = at.ucxi ? ucxiDocument(result, route.status, at) : result;
    return c.json(document as object, route.status);
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (namesKeyInBody(route)) received.body ??= await refusedBody(deps, route, c.env.incoming);
    record(undefined, error);
    return refuse(deps, c, error, at);
  }
}

/** How far a request got, for its audit row. `body` is set as soon as reading begins. */
interface Received {
  body?: { readonly json?: unknown };
  call?: Call;
}

/**
 * Reads the JSON body of a request that was refused unread, so that its audit row names the key.
 * The refusal does not wait for a slow body, or for one that the client is still holding back.
 */
function refusedBody(
  { clock }: AppDependencies,
  route: Route,
  incoming: IncomingMessage,
): Promise<{ readonly json?: unknown }> {
  const { expect, 'content-type': type = '' } = incoming.headers;
  if (expect !== undefined || !/^application\/json/i.test(type)) return Promise.resolve({});
  return new Promise((done) => {
    const cancel = clock.after(REFUSED_BODY_MS, () => done({}));
    // A bad body names no key, and the client gets the first error.
    bodyOf(route, incoming)
      .then(done, () => done({}))
      .finally(cancel);
  });
}

function inTurn<T>(
  turns: Turns,
  { isWork }: Route,
  call: Call,
  handle: (call: Call) => Promise<T>,
): Promise<T> {
  return isWork ? turns.run(call.signal, () => handle(call)) : handle(call);
}

/** Clients that accept any type get the JSON document, as they did before there were octets. */
const acceptsOctets = (c: Ctx): boolean =>
  (c.req.header('accept') ?? '').toLowerCase().includes('application/octet-stream');

/** Streams a response body. It is cut off if the client's token is revoked or expires. */
async function octetsOf(c: Ctx, parts: AsyncIterable<Uint8Array>): Promise<Response> {
  const body = await bodyOfParts(parts);
  const signal = signalOf(c);
  const cut = (): void => void c.env.outgoing.destroy();
  if (signal.aborted) cut();
  else signal.addEventListener('abort', cut, { once: true });
  return c.body(body, 200, { 'content-type': 'application/octet-stream' });
}

/** Answers with an error. Internal errors are also logged as warnings, for the operator. */
function refuse(deps: AppDependencies, c: Ctx, error: BzzzError, at: FailureContext): Response {
  c.set('error', error);
  const fields = { path: at.path, requestId: at.requestId, err: error };
  // Strangers could fill the log.
  const isKnown = (c.get('granted') ?? 'anyone') !== 'anyone';
  if (error.http >= 500 && isKnown) {
    const { hint, message } = error;
    deps.log.warn({ ...fields, hint }, `a request failed: ${message}`);
  } else deps.log.debug(fields, 'request refused');
  const headers = failureHeaders(error, c.req.header('authorization'));
  return c.json(failureDocument(error, at), error.http as 400, headers);
}

/** Hono ignores everything after a `#`, and all values of a parameter but the first. */
function requireWholeQuery(c: Ctx): void {
  if (c.req.url.includes('#')) {
    throw new BzzzError('BAD_REQUEST', 'the request URL contains "#"', {
      hint: 'percent-encode the values of query parameters',
    });
  }
  if (new Set(c.req.queries('address')).size > 1) {
    throw new BzzzError('BAD_REQUEST', 'the query names different addresses', {
      hint: 'give the address only once',
    });
  }
}

async function callOf(
  deps: AppDependencies,
  route: Route,
  c: Ctx,
  received: Received,
): Promise<Call> {
  const { incoming } = c.env;
  const granted = c.get('granted');
  // First, because the answer must not depend on the rest of the request.
  checkScope(route.scope, granted, `${route.method} ${c.req.path}`);
  requireWholeQuery(c);
  const query = checked('query', route.query, c.req.query());
  received.body = {};
  const { json, octets, parts } = await bodyOf(route, incoming);
  received.body = { json };
  const call: Call = {
    services: await deps.services(),
    params: c.req.param(),
    query,
    body:
      route.body === undefined || octets !== undefined || parts !== undefined
        ? undefined
        : checked('body', route.body, json),
    octets,
    parts: parts && typeof granted !== 'string' ? partsUntil(granted.ended, parts) : parts,
    target: undefined,
    idempotencyKey: route.repeatable ? c.req.header(IDEMPOTENCY_HEADER) : undefined,
    signal: signalOf(c),
    granted,
  };
  received.call = call;
  if (typeof granted === 'string') return call;
  // A client can take minutes for the body, and its token may have ended meanwhile.
  granted.ended.throwIfAborted();
  const target = route.target?.(call);
  if (target !== undefined) checkTarget(granted, target);
  return { ...call, target };
}

/**
 * A signal that aborts if the connection closes before the answer is sent, or the client's token
 * ends.
 */
function signalOf(c: Ctx): AbortSignal {
  const { outgoing } = c.env;
  const granted = c.get('granted');
  const ended = typeof granted === 'string' ? undefined : granted.ended;
  const abort = new AbortController();
  // By hand, because `AbortSignal.any` keeps signals with listeners as long as the token lives.
  const revoked = (): void => abort.abort(ended?.reason);
  const gone = (): void => {
    ended?.removeEventListener('abort', revoked);
    if (!outgoing.writableFinished) {
      abort.abort(new BzzzError('INTERRUPTED', 'the client went away'));
    }
  };
  if (ended?.aborted === true) revoked();
  else ended?.addEventListener('abort', revoked, { once: true });
  if (outgoing.destroyed) gone();
  else outgoing.once('close', gone);
  return abort.signal;
}

/** The same for a stream, which is over with its answer: that to HEAD has no body to end it. */
function streamSignal(deps: AppDependencies, c: Ctx): AbortSignal {
  const over = new AbortController();
  c.env.outgoing.once('close', () => over.abort());
  return AbortSignal.any([signalOf(c), deps.stopping, over.signal]);
}

/** @throws BAD_REQUEST, UNSUPPORTED_MEDIA, TOO_LARGE. */
async function bodyOf(
  route: Route,
  incoming: IncomingMessage,
): Promise<{ json?: unknown; octets?: Uint8Array; parts?: AsyncIterable<Uint8Array> }> {
  if (route.body === undefined) return {};
  const type = (incoming.headers['content-type'] ?? '').split(';')[0]?.trim().toLowerCase();
  const octets = route.octets && type === 'application/octet-stream';
  if (!octets && type !== 'application/json') {
    throw new BzzzError('UNSUPPORTED_MEDIA', `content type ${type === '' ? 'missing' : type}`, {
      hint: `send application/json${route.octets ? ' or application/octet-stream' : ''}`,
    });
  }
  if (octets && route.inParts === 'message') return messageBody(incoming);
  if (octets && route.inParts) return { parts: bodyParts(incoming) };
  const limit = ROUTE_BUDGETS[route.name].request;
  const bytes = await readBody(incoming, limit.bytes);
  if (octets) return { octets: bytes };
  const excess = bytes.length > limit.items ? excessOf(measureJson(bytes), limit) : undefined;
  if (excess !== undefined) throw new BzzzError('BAD_REQUEST', `the body has ${excess}`);
  try {
    return { json: JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) };
  } catch {
    throw new BzzzError('BAD_REQUEST', 'the body is not JSON');
  }
}

/** Checks a value against a schema. @throws BAD_REQUEST that names the first wrong field. */
function checked<T>(what: string, schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const field = issue?.path.join('.') ?? '';
  const wants = issue === undefined ? '' : expectedValueText(issue);
  throw new BzzzError('BAD_REQUEST', `${what}${field === '' ? '' : ` ${field}`}: ${wants}`, {
    details: { field, wants },
  });
}

async function serveContent(deps: AppDependencies, turns: Turns, c: Ctx): Promise<Response> {
  const at = contextOf(deps, c, true);
  try {
    const address = c.req.query('address');
    if (address === undefined) throw new BzzzError('BAD_REQUEST', 'no address is named');
    const fast = checked('query fast', flagParam, c.req.query('fast'));
    const services = await deps.services();
    const signal = signalOf(c);
    const parts = await turns.run(signal, () => services.read(address, signal, { fast }));
    if (parts.type !== undefined) c.header(TYPE_HEADER, parts.type);
    // HTTP/1.0 has no chunks. Without the length, a proxy would take a broken download for whole.
    const needsLength = c.env.incoming.httpVersion === '1.0' || c.env.incoming.method === 'HEAD';
    if (needsLength && parts.size !== undefined) c.header('content-length', String(parts.size));
    return octetsOf(c, parts);
  } catch (thrown) {
    return refuse(deps, c, toBzzzError(thrown), at);
  }
}

async function serveEvents(deps: AppDependencies, run: string, c: Ctx): Promise<Response> {
  const resume = parseEventId(c.req.header('last-event-id') ?? c.req.query('after'));
  const signal = streamSignal(deps, c);
  const services = await deps.services();
  const isWanted = await filterOf(services, checked('query', eventQuery, c.req.query()));
  const granted = c.get('granted');
  const body = eventStream(services.events, {
    run,
    look: (event) => (isWanted(event) ? eventFor(granted, event) : undefined),
    resume,
    heartbeatMs: deps.heartbeatMs,
    follow: c.req.query('follow') !== '0',
    signal,
  });
  return c.body(body, 200, SSE_HEADERS);
}

async function serveWatch(deps: AppDependencies, c: Ctx): Promise<Response> {
  try {
    const { address, from } = checked('query', watchQuery, c.req.query());
    const services = await deps.services();
    const signal = streamSignal(deps, c);
    const watch = services.watch(address, signal, c.req.header('last-event-id') ?? from);
    return c.body(watchStream(watch, deps.heartbeatMs), 200, SSE_HEADERS);
  } catch (thrown) {
    return refuse(deps, c, toBzzzError(thrown), contextOf(deps, c, true));
  }
}

/** A host may get another role while the client listens. */
async function filterOf(
  services: NodeServices,
  query: EventQuery,
): Promise<ReturnType<typeof eventFilter>> {
  const self = query.role === undefined ? null : (await services.status()).peerId;
  return eventFilter(query, (peerId = self ?? '') => {
    return services.roster().members.find((member) => member.peerId === peerId)?.role;
  });
}

async function serveReadiness(deps: AppDependencies, c: Ctx): Promise<Response> {
  const services = await deps.services();
  const reasons = services.unready();
  const isKnown = c.get('granted') !== 'anyone';
  const verbose = isKnown && c.req.query('verbose') !== undefined;
  const document: ReadinessDocument = {
    ready: reasons.length === 0,
    ...(isKnown ? { reasons } : {}),
    ...(verbose ? { components: await services.health() } : {}),
  };
  return c.json(document, document.ready ? 200 : 503);
}
