/**
 * Operations on the bearer tokens with which programs call this host over the network. Only the
 * daemon's owner may manage them, because a token that could create tokens would have every
 * permission.
 * @module
 */
import { z } from 'zod';
import { accessPointOf } from '../../auth/listener/network-access.ts';
import { parsePermissions } from '../../auth/permissions.ts';
import { permissionText } from '../../auth/scope.ts';
import { tokenStatus } from '../../auth/token-lifecycle.ts';
import type { TokenInfo } from '../../auth/token-store.ts';
import { flagParam } from '../../base/api-input.ts';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { formatToken } from '../../base/token-text.ts';
import * as s from '../../schemas/token-schemas.ts';
import { operation, type RouteTable } from '../core/operation.ts';

/** Derives a name from the token's first permission: `read`, `sign-release`. */
const defaultName = (permission = 'token'): string =>
  permission.replaceAll(/[^A-Za-z0-9._-]+/g, '-').slice(0, 32);

const tokenView = (token: TokenInfo, wallMs: number): s.TokenView => ({
  id: token.id,
  name: token.name,
  may: token.may.map(permissionText),
  createdAt: new Date(token.createdMs).toISOString(),
  expiresAt: new Date(token.expiresMs).toISOString(),
  usedAt: token.usedMs === null ? null : new Date(token.usedMs).toISOString(),
  ...(token.isSuspended ? { suspended: true } : {}),
  status: tokenStatus(token, wallMs),
  ...(token.successor === undefined ? {} : { replacedBy: token.successor }),
});

const createToken = operation({
  summary: 'Create an API token (the secret is returned only once)',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: {
    action: 'token.make',
    describe: (_call, token) => ({
      details: token === undefined ? {} : { id: token.id, name: token.name, may: token.may },
    }),
  },
  body: s.tokenRequest,
  response: s.createTokenResponse,
  run: async ({ node }, { body }) => {
    const { tokens, party, records, deps } = node;
    const accessPoint = accessPointOf(deps.access);
    const may = parsePermissions(body.may, {
      resolveKey: (name) => party.findKey(name).keyId as KeyId,
      expand: (pattern) => records.resolver.expand(pattern),
    });
    const name = body.name ?? defaultName(body.may[0]);
    const isDefaultName = body.name === undefined;
    const created = await tokens.create({ ...body, may, name }, { isDefaultName });
    const token = formatToken({ ...created, ...accessPoint });
    return { ...tokenView(created.info, deps.clock.wallMs()), token };
  },
});

const rotateToken = operation({
  summary: 'Give an API token a new secret, while the old one works until the overlap ends',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: {
    action: 'token.rotate',
    describe: (_call, token) => ({
      details:
        token === undefined
          ? {}
          : { id: token.id, name: token.name, may: token.may, overlapEndsAt: token.overlapEndsAt },
    }),
  },
  body: s.rotateRequest,
  response: s.rotateTokenResponse,
  run: async ({ node: { tokens, deps } }, { params, body }) => {
    const accessPoint = accessPointOf(deps.access);
    const rotated = await tokens.rotate(params.id ?? '', body);
    return {
      ...tokenView(rotated.info, deps.clock.wallMs()),
      token: formatToken({ ...rotated, ...accessPoint }),
      overlapEndsAt: new Date(rotated.overlapEndMs).toISOString(),
    };
  },
});

const getCertificate = operation({
  summary: 'Get the TLS certificate and addresses that identify this host to API clients',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: s.certificate,
  run: ({ node }) => {
    const { pin, authority, endpoints } = accessPointOf(node.deps.access);
    return { certificate: authority, pin, endpoints };
  },
});

const listTokens = operation({
  summary: 'List the API tokens of this host, with `all` also expired and rotated ones',
  scope: 'owner',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'owner' },
  query: z.strictObject({ all: flagParam }),
  response: z.array(s.token),
  run: ({ node: { tokens, deps } }, { query }) =>
    (query.all ? tokens.listAll() : tokens.list()).map((one) =>
      tokenView(one, deps.clock.wallMs()),
    ),
});

const revokeToken = operation({
  summary: 'Revoke an API token by ID or name, or with `undo` revert the rotation that created it',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  whileStalled: true,
  audit: {
    action: 'token.revoke',
    describe: (call, token) => ({
      details: { ...(token && { name: token.name }), ...(call?.query.undo && { undo: true }) },
    }),
  },
  query: z.strictObject({ undo: flagParam }),
  response: s.token,
  run: async ({ node: { tokens, deps } }, { params: { id = '' }, query }) =>
    tokenView(
      await (query.undo ? tokens.undoRotation(id) : tokens.revoke(id)),
      deps.clock.wallMs(),
    ),
});

export const tokenRoutes = {
  'POST /v1/tokens': { operation: createToken, status: 201 },
  'POST /v1/tokens/:id/rotate': { operation: rotateToken },
  'GET /v1/certificate': { operation: getCertificate },
  'GET /v1/tokens': { operation: listTokens },
  'DELETE /v1/tokens/:id': { operation: revokeToken },
} satisfies RouteTable;
