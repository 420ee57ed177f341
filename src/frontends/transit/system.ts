/**
 * The routes outside the transit engine that Vault's clients call first: the token's own metadata,
 * and the server's state.
 * @module
 */
import type { Context } from 'hono';
import { z } from 'zod';
import { countParam, validate } from '../../base/api-input.ts';
import { BzzzError } from '../../base/errors.ts';
import type { CallName, Results, TransitRoute } from './backend.ts';
import { checkVaultHeaders, envelope, READ, WRITE } from './protocol.ts';

type TokenInfo = Results['lookUpToken'];

const seconds = (ms: number): number => Math.floor(ms / 1_000);

function tokenData(
  { id, name, policies, createdMs, expiresMs }: TokenInfo,
  c: Context,
  nowMs: number,
) {
  const lifetime = seconds((expiresMs ?? createdMs) - createdMs);
  return {
    id: c.req.header('x-vault-token') ?? '',
    accessor: id,
    display_name: name,
    policies,
    creation_time: seconds(createdMs),
    issue_time: new Date(createdMs).toISOString(),
    expire_time: expiresMs === undefined ? null : new Date(expiresMs).toISOString(),
    creation_ttl: lifetime,
    explicit_max_ttl: lifetime,
    // Round up, because 0 means that a token never expires.
    ttl: expiresMs === undefined ? 0 : Math.max(1, Math.ceil((expiresMs - nowMs) / 1_000)),
    renewable: false,
    orphan: true,
    num_uses: 0,
    type: 'service',
    path: 'auth/token/create',
    entity_id: '',
    meta: null,
  };
}

function refuseRenewal({ name, expiresMs }: TokenInfo): never {
  if (expiresMs === undefined) {
    throw new BzzzError('BAD_REQUEST', 'lease is not renewable', {
      why: 'this token never expires',
      hint: 'turn off renewal in the client',
    });
  }
  throw new BzzzError('BAD_REQUEST', 'lease is not renewable', {
    why: `API tokens have a fixed lifetime, and this one expires at ${new Date(expiresMs).toISOString()}`,
    hint: `run \`bzzz token rotate ${name}\` on the host before then`,
  });
}

const status = (fallback: number) => countParam(599).pipe(z.int().min(200)).default(fallback);
/** Load balancers and client libraries choose the status for each state. */
const healthQuery = z.object({
  activecode: status(200),
  sealedcode: status(503),
  uninitcode: status(501),
});

function sendHealth(state: Results['getState'], c: Context, nowMs: number): Response {
  const { activecode, sealedcode, uninitcode } = validate('query', healthQuery, c.req.query());
  const code = state.initialized ? (state.sealed ? sealedcode : activecode) : uninitcode;
  if ([204, 205, 304].includes(code)) return c.body(null, code as 204);
  const health = {
    ...state,
    standby: false,
    performance_standby: false,
    replication_performance_mode: 'disabled',
    replication_dr_mode: 'disabled',
    server_time_utc: seconds(nowMs),
  };
  return c.json(health, code as 200);
}

/** There are no unseal keys. */
const SEAL = {
  type: 'bzzz',
  t: 0,
  n: 0,
  progress: 0,
  nonce: '',
  migration: false,
  recovery_seal: false,
};

/** Every host serves requests itself, so clients have no leader to look for. */
const LEADER = {
  ha_enabled: false,
  is_self: false,
  leader_address: '',
  leader_cluster_address: '',
};

interface SystemRoute extends TransitRoute {
  readonly methods: readonly string[];
}

const route = <Name extends CallName>(
  methods: readonly string[],
  name: Name,
  respond: (result: Results[Name], c: Context, nowMs: number) => Response,
): SystemRoute => ({
  methods,
  call: name,
  isPublic: name === 'getState',
  serve: (backend, c) =>
    backend.invoke({ name, checkSyntax: () => checkVaultHeaders(c) }, (result) =>
      respond(result, c, backend.clock.wallMs()),
    ),
});

export const SYSTEM_ROUTES: ReadonlyMap<string, SystemRoute> = new Map([
  [
    '/v1/auth/token/lookup-self',
    route(READ, 'lookUpToken', (token, c, nowMs) =>
      c.json(envelope('token', tokenData(token, c, nowMs))),
    ),
  ],
  ['/v1/auth/token/renew-self', route(WRITE, 'lookUpToken', refuseRenewal)],
  ['/v1/sys/health', route(READ, 'getState', sendHealth)],
  ['/v1/sys/seal-status', route(READ, 'getState', (state, c) => c.json({ ...SEAL, ...state }))],
  ['/v1/sys/leader', route(READ, 'getState', (_state, c) => c.json(LEADER))],
]);
