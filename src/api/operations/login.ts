/**
 * Operations with which users log in and out, and learn who they are and which hosts exist.
 * @module
 */

import { z } from 'zod';
import { type Link, providersOf } from '../../access/link.ts';
import type { User } from '../../access/types.ts';
import { type Grant, loginOf } from '../../auth/scope.ts';
import { decodeField } from '../../base/api-input.ts';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { LIMITS } from '../../base/limits.ts';
import { HARDENED_WHOAMI_FIELDS } from '../../base/previous-release.ts';
import type { Node } from '../../node/node.ts';
import { admittedNames } from '../../roster/endorsement.ts';
import * as s from '../../schemas/access-schemas.ts';
import { operation, type RouteTable } from '../core/operation.ts';

export const userView = ({ name, admin, may, allow, expires }: User): s.UserView => ({
  name,
  admin,
  may,
  allow: allow.map((pair) => pair.join('=')),
  expiresAt: expires === undefined ? null : new Date(expires).toISOString(),
});

/**
 * Clients trust a name that two hosts of a hardened cluster report. There it must therefore be the
 * endorsed one, since a host can announce any other.
 */
export function membersOf({
  roster: { view },
  network,
}: Node): readonly { peerId: PeerId; name: string }[] {
  if (view.hardenedAt !== undefined) return admittedNames(view.members.values());
  return [...view.members.keys()].map((peerId) => ({
    peerId,
    name: network.names.reference(peerId),
  }));
}

export function hostsOf(node: Node): Link['hosts'] {
  const { roster, accessLists: lists } = node;
  return membersOf(node).flatMap(({ peerId, name }) => {
    const address = peerId === roster.self ? lists.ownAddress : lists.addressOf(peerId);
    if (!address) return [];
    const isObserver = roster.view.members.get(peerId)?.role === 'observer';
    const { pin, endpoints } = address;
    return { peerId, name, pin, endpoints, ...(isObserver && { observer: true as const }) };
  });
}

export function linkOf(node: Node): Required<Link> {
  const { clusterId, clusterName, hardenedAt } = node.roster.view;
  const { current } = node.accessLists;
  const providers = current ? providersOf(current.list) : [];
  return {
    clusterId,
    clusterName,
    hosts: hostsOf(node),
    providers,
    hardened: hardenedAt !== undefined,
  };
}

function whoamiOf(node: Node, grant: Grant, caller: string): s.WhoamiResponse {
  const login = loginOf(grant);
  const user = login ? userView(login.user) : null;
  const link = linkOf(node);
  return {
    caller,
    user,
    host: node.roster.self,
    ...link,
    members: membersOf(node),
    ...(link.hardened && {
      ...HARDENED_WHOAMI_FIELDS,
      removed: [...node.roster.view.formerMembers.keys()].slice(-LIMITS.rosterMembers),
    }),
  };
}

/** `Logins` writes the audit event, because the caller is anonymous until the login succeeds. */
export const logIn = operation({
  summary: "Exchange a user's signed login for a bearer token that is valid on this host",
  description:
    'The login names the host and its TLS key. The token is valid for an hour or until the ' +
    'daemon restarts. After a 401, nothing has run: log in again and resend the request. An ' +
    'error with `details.login` refuses the credential. One with `details.access` means that ' +
    'this host serves no users now, so try another. While a host has conflicting lists, its ' +
    'administrators can still log in and read the lists.',
  scope: 'open',
  budget: API_BUDGETS.login,
  retry: 'if-unsent',
  trust: { oneHost: 'ownState' },
  body: s.loginRequest,
  response: s.login,
  isSecret: true,
  run: async ({ node }, { body }) => {
    const statement = decodeField('login', body.login, 'base64');
    const { token, expiresMs, grant } = await node.logins.logIn(statement);
    const expiresAt = new Date(expiresMs).toISOString();
    return { token, expiresAt, ...whoamiOf(node, grant, grant.actor) };
  },
});

const whoami = operation({
  summary: "Get the caller's name and permissions, and the hosts that serve users",
  description:
    "Observers have `observer: true`. The header `X-Bzzz-Hosts` of a user's responses changes " +
    "with the hosts' addresses.",
  scope: 'authenticated',
  whileForked: true,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'listing' },
  response: s.whoami,
  run: ({ node }, { grant, caller }) => whoamiOf(node, grant, caller),
});

const logOut = operation({
  summary: "End the caller's login token and cancel its requests (host tokens are not affected)",
  scope: 'authenticated',
  whileForked: true,
  budget: API_BUDGETS.login,
  retry: 'if-unsent',
  trust: { oneHost: 'ownState' },
  response: z.strictObject({ loggedOut: z.boolean() }),
  run: ({ node }, { grant }) => ({ loggedOut: node.logins.logOut(grant) }),
});

export const loginRoutes = {
  'POST /v1/login': { operation: logIn },
  'GET /v1/whoami': { operation: whoami },
  'POST /v1/logout': { operation: logOut },
} satisfies RouteTable;
