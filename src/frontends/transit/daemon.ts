/**
 * The daemon's backend of the transit API. Each call goes through `Api.invoke`, so an item of a batch
 * is authorized, rate limited and audited like a single request.
 * @module
 */
import type { Context } from 'hono';
import type { Api, ApiRequest } from '../../api/api.ts';
import type { Operation } from '../../api/core/operation.ts';
import { encrypt } from '../../api/operations/decryption.ts';
import {
  decryptInTime,
  getState,
  lookUpToken,
  readKey,
  rewrap,
  signInTime,
  verifyAsSigner,
} from '../../api/operations/transit.ts';
import type { Operations } from '../../api/routes.ts';
import type { Grant } from '../../auth/scope.ts';
import type { Backend, CallName, Results } from './backend.ts';
import { transitRoute } from './routes.ts';

/** What the HTTP front end supplies for one request. */
export interface TransitDeps extends Pick<Backend, 'clock' | 'errorHeaders' | 'send'> {
  readonly api: Api;
  /** Translates the request for `Api.invoke`. Call it only after authentication. */
  apiRequest(name: string, operation: Operation): ApiRequest;
  checkHeaders(): void;
  readJson(limit: Operation['budget']['request']): Promise<unknown>;
}

interface TransitEndpoint {
  /** The name of the rate limit. */
  readonly name: string;
  readonly operation: Operation;
  readonly isPublic: boolean;
  serve(): Promise<Response>;
}

const CALLS: {
  readonly [Name in CallName]: {
    /** The native route. Both APIs draw on its rate limit. */
    readonly route?: keyof Operations;
    /** @param receivedAt on the monotonic clock. */
    operation(receivedAt: number, grant: Grant): Operation<Results[Name]>;
  };
} = {
  encrypt: { route: 'POST /v1/keys/:name/encrypt', operation: () => encrypt },
  decrypt: { route: 'POST /v1/decrypt', operation: decryptInTime },
  rewrap: { route: 'POST /v1/decrypt', operation: rewrap },
  sign: { route: 'POST /v1/sign', operation: signInTime },
  verify: { route: 'POST /v1/keys/:name/verify', operation: () => verifyAsSigner },
  readKey: { route: 'GET /v1/keys/:name', operation: (_receivedAt, grant) => readKey(grant) },
  lookUpToken: { operation: () => lookUpToken },
  getState: { operation: () => getState },
};

/** @returns undefined if the route is not supported. */
export function transitEndpoint(deps: TransitDeps, c: Context): TransitEndpoint | undefined {
  const { method, path } = c.req;
  const route = transitRoute(method, path);
  if (route === undefined) return undefined;
  const receivedAt = deps.clock.now();
  const label = `${method} ${path}`;
  const name = CALLS[route.call].route ?? label;
  // The grant is known only after authentication.
  const operation: Operation = CALLS[route.call].operation(receivedAt, 'anyone');

  function backend(grant: Grant): Backend {
    const { identity, sender, signal, onTransferred } = deps.apiRequest(name, operation);
    return {
      clock: deps.clock,
      errorHeaders: deps.errorHeaders,
      send: deps.send,
      readJson: () => deps.readJson(operation.budget.request),
      invoke(call, respond) {
        const item: ApiRequest = {
          grant,
          identity,
          sender,
          signal,
          name,
          label,
          batch: call.isLaterItem ? {} : undefined,
          onTransferred: call.isLaterItem ? undefined : onTransferred,
          params: {
            ...(call.key !== undefined && { name: call.key }),
            ...(call.predecessors?.length && { predecessors: call.predecessors.join() }),
          },
          query: {},
          checkSyntax() {
            if (!call.isLaterItem) deps.checkHeaders();
            call.checkSyntax?.();
          },
          readBody: async () => ({ value: await call.readBody?.() }),
        };
        return deps.api.invoke(CALLS[call.name].operation(receivedAt, grant), item, respond);
      },
    };
  }
  const { isPublic, serve } = route;
  return { name, operation, isPublic, serve: () => serve(backend(c.get('grant')), c) };
}
