/**
 * The transit agent's HTTP application. It checks the local token, and serves Vault's API and the
 * hosts' metrics with the agent's own credentials.
 * @module
 */
import type { IncomingMessage, RequestListener } from 'node:http';
import { getRequestListener, type HttpBindings } from '@hono/node-server';
import { type Context, Hono } from 'hono';
import { closeIfUnread } from '../../auth/listener/lingering-close.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { isUnavailable } from '../../client/retry-policy.ts';
import { readBody } from '../http/body.ts';
import { errorHeaders } from '../http/envelopes.ts';
import { parseJson } from '../http/request.ts';
import { sendJson } from '../http/send-json.ts';
import { checkTransitHeaders } from '../http/strict-request.ts';
import { weightOf } from '../http-agent/listener.ts';
import type { Backend } from '../transit/backend.ts';
import { transitError, transitStatus } from '../transit/protocol.ts';
import { transitRoute, unknownTransitRoute } from '../transit/routes.ts';
import type { ClusterCalls } from './cluster-calls.ts';

interface AppDeps {
  readonly clock: Clock;
  readonly calls: ClusterCalls;
  readonly hasToken: (incoming: IncomingMessage) => boolean;
  /** Fetches one host's metrics in Prometheus's text format. */
  readonly metrics: (host: string, signal: AbortSignal) => Promise<string>;
  /** Receives the failures of authenticated requests. */
  readonly report: (text: string) => void;
}

type AgentContext = Context<{ Bindings: HttpBindings }>;

/** With pipelining, the limit on connections does not bound the requests. */
const MAX_REQUESTS = { authenticated: LIMITS.agentRequests, anonymous: 256 } as const;

function backendOf({ clock, calls }: AppDeps, c: AgentContext, isAuthenticated: boolean): Backend {
  const limit = API_BUDGETS.work.request;
  const request = { receivedAt: clock.now(), signal: c.req.raw.signal, isAuthenticated };
  return {
    clock,
    errorHeaders: (error) => errorHeaders(error, undefined),
    send: (body, status = 200, headers) => sendJson(c.env, status, JSON.stringify(body), headers),
    async readJson() {
      const bytes = await readBody(c.env.incoming, limit.bytes);
      return bytes.length === 0 ? null : parseJson(bytes, limit);
    },
    async invoke({ name, key = '', predecessors = [], ...call }, respond) {
      checkTransitHeaders(c, c.env.incoming);
      call.checkSyntax?.();
      const body = (await call.readBody?.()) ?? {};
      return respond(await calls[name]({ ...request, key, predecessors, body }));
    },
  };
}

async function serve(deps: AppDeps, c: AgentContext, isAuthenticated: boolean): Promise<Response> {
  const { method, path } = c.req;
  const route = transitRoute(method, path);
  if (!isAuthenticated && route?.isPublic !== true) {
    throw new BzzzError('NO_TOKEN', "the request lacks the transit agent's token", {
      why: 'the agent accepts only its own token, and no API token of a host',
      hint: "set VAULT_TOKEN to the content of the file `token` in the agent's state directory",
    });
  }
  if (route !== undefined) return route.serve(backendOf(deps, c, isAuthenticated), c);
  const host = /^\/metrics\/([^/]+)$/.exec(path)?.[1];
  if (host === undefined || method !== 'GET') throw unknownTransitRoute(method, path);
  const text = await deps.metrics(host, c.req.raw.signal);
  return c.body(text, 200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' });
}

export function agentApp(deps: AppDeps): RequestListener {
  // Clients without the token have their own limit, so that they cannot lock out the others.
  const running = { authenticated: 0, anonymous: 0 };
  const app = new Hono<{ Bindings: HttpBindings }>().all('*', async (c) => {
    const { incoming, outgoing } = c.env;
    const isAuthenticated = deps.hasToken(incoming);
    const kind = isAuthenticated ? 'authenticated' : 'anonymous';
    outgoing.setHeader('cache-control', 'no-store');
    const weight = isAuthenticated ? weightOf(incoming) : 1;
    running[kind] += weight;
    try {
      if (running[kind] > MAX_REQUESTS[kind]) {
        throw new BzzzError('BUSY', 'the transit agent is busy', {
          why: `it serves at most ${MAX_REQUESTS[kind]} requests at once, and fewer large ones`,
        });
      }
      return await serve(deps, c, isAuthenticated);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      const text = transitError(error);
      if (isAuthenticated) deps.report(`${c.req.method} ${c.req.path}: ${text}`);
      const status = isUnavailable(error) ? 503 : transitStatus(error);
      return c.json({ errors: [text] }, status as 503, errorHeaders(error, undefined));
    } finally {
      running[kind] -= weight;
      closeIfUnread(incoming, outgoing);
    }
  });
  return getRequestListener(app.fetch, {
    overrideGlobalObjects: false,
    autoCleanupIncoming: false,
  });
}
