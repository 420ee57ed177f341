/**
 * Authenticates HTTP requests and returns the caller's rights (its grant). On a unix socket, the
 * rights depend on which socket the caller could open: the owner's or the group's. Over the
 * network, they come from a bearer token. Network requests also have their `Host` and `Origin`
 * headers checked, and each token has a concurrency limit.
 * @module
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { HOSTS_HEADER } from '../../access/hosts-digest.ts';
import { BzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { Clock } from '../../base/ports.ts';
import {
  formatTokenNotice,
  TOKEN_NOTICE_HEADER,
  type TokenNotice,
} from '../../base/token-notice.ts';
import { QUEUED_BY_HEADER, RESTRICT_HEADER } from '../../base/token-text.ts';
import type { Grant, TokenGrant } from '../scope.ts';
import { tokenStatus } from '../token-lifecycle.ts';
import { tokenOfGrant } from '../token-store.ts';
import { parseAuthorization, parseVaultToken } from './authorization.ts';
import type { ConnectionRateLimiter } from './connection-rate.ts';
import { checkHostAndOrigin, type HostNames } from './host-names.ts';
import type { HttpListener, ListenerDeps } from './listener.ts';
import { type RequestKind, RequestSlots } from './request-slots.ts';

export type ConnectionOrigin = 'owner' | 'group' | 'network';

/**
 * The services of managed CAs, which ignore tokens. `acme` also accepts the CAs' names as `Host`.
 * `files` accepts any name, because certificates keep their CRL URL when the CA's URL changes.
 */
export type CaService = 'files' | 'acme';

/** The parts that exist only if the daemon listens on the network. */
export interface NetworkCallers extends Pick<ListenerDeps, 'caSites'> {
  readonly names: HostNames;
  readonly rateLimiter: ConnectionRateLimiter;
  readonly listener: Pick<HttpListener, 'connections'>;
  /**
   * Returns the rights of a bearer token, or undefined if it is invalid.
   * @param queuedBy for a write that a client queued earlier, the ids of the tokens that queued it.
   */
  readonly check: (bearer: string, queuedBy: readonly string[]) => Promise<TokenGrant | undefined>;
  /** Returns the digest of the hosts' addresses, which responses to users carry. */
  readonly hostsDigest?: (() => string | undefined) | undefined;
}

const PLAIN_SCOPES = ['read', 'replace', 'operate'] as const;

type PlainScope = (typeof PLAIN_SCOPES)[number];

/**
 * The rights of a request on a unix socket.
 * @param scopes the scopes to which the client restricted itself, or undefined if it did not.
 */
function localGrant(origin: 'owner' | 'group', scopes: readonly PlainScope[] | undefined): Grant {
  if (scopes === undefined) return origin;
  const may = scopes.map((scope) => ({ scope }));
  return { token: 'of the web UI', actor: origin, sender: `page of ${origin}`, may, ended: NEVER };
}
const NEVER = new AbortController().signal;

const NO_RELEASE = (): void => {};

/** Tracks the listener on which each connection arrived. */
export class Callers {
  readonly #origins = new WeakMap<Socket, ConnectionOrigin>();
  /** The remaining scopes of connections that have dropped privileges. */
  readonly #restricted = new WeakMap<Socket, readonly PlainScope[]>();
  readonly #clock: Clock;
  readonly #network: () => NetworkCallers | undefined;
  readonly #slots: RequestSlots;
  /** Connections that exceeded the limit of their unix socket. */
  readonly #overLimit = new WeakSet<Socket>();

  constructor(clock: Clock, network: () => NetworkCallers | undefined) {
    this.#clock = clock;
    this.#network = network;
    this.#slots = new RequestSlots(clock);
  }

  /**
   * Records the origin of a connection. Call it before the HTTP server gets the connection.
   * @returns false if the connection was already registered. The first origin stays.
   */
  register(connection: Socket, origin: ConnectionOrigin): boolean {
    const isFirst = !this.#origins.has(connection);
    if (isFirst) this.#origins.set(connection, origin);
    return isFirst;
  }

  /** Makes the first request on a unix socket connection fail with BUSY. */
  markOverLimit(connection: Socket): void {
    this.#overLimit.add(connection);
  }

  /**
   * Applies the header `x-bzzz-may` to the request and to all later ones on its connection, so that
   * a request smuggled through a proxy gains nothing. Unknown scopes are ignored. Must be called
   * for every request as soon as its headers are parsed.
   */
  restrict({ socket, headers }: IncomingMessage): void {
    if (headers[RESTRICT_HEADER] === undefined) return;
    const wanted = String(headers[RESTRICT_HEADER]).split(',');
    const remaining = (this.#restricted.get(socket) ?? PLAIN_SCOPES).filter((scope) =>
      wanted.includes(scope),
    );
    this.#restricted.set(socket, remaining);
  }

  /** Exempts the client's address from the rate limit on connections, as a valid token does. */
  loggedIn({ remoteAddress = '' }: Socket): void {
    this.#network()?.rateLimiter.markAuthenticated(remoteAddress, this.#clock.now());
  }

  isFromNetwork(connection: object): boolean {
    return this.#origins.get(connection as Socket) === 'network';
  }

  /**
   * Returns the caller's rights, which are `anyone` if a network request has no token.
   * @throws UNAUTHORISED if `Host` or `Origin` is wrong; NO_TOKEN if the token is invalid; BUSY if
   * the connection exceeds a limit.
   */
  async grantOf(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    service?: CaService,
  ): Promise<Grant> {
    try {
      return await this.#grantOf(incoming, outgoing, service);
    } catch (thrown) {
      if (thrown instanceof BzzzError && thrown.code === 'BUSY') outgoing.shouldKeepAlive = false;
      throw thrown;
    }
  }

  /**
   * Takes one of the token's concurrency slots, waiting if necessary.
   * @returns the function that releases the slot.
   * @throws BUSY if the token has too many requests running.
   */
  async takeSlot(grant: Grant, kind: RequestKind): Promise<() => void> {
    return typeof grant === 'string' ? NO_RELEASE : this.#slots.take(grant.token, kind);
  }

  async #grantOf(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    service: CaService | undefined,
  ): Promise<Grant> {
    const { socket } = incoming;
    if (this.#overLimit.has(socket)) {
      throw new BzzzError('BUSY', 'too many connections to the control socket', {
        hint: 'retry in a second, or close clients that keep connections open',
      });
    }
    const origin = this.#origins.get(socket);
    if (origin === 'owner' || origin === 'group')
      return localGrant(origin, this.#restricted.get(socket));
    const network = this.#network();
    if (network === undefined) return 'anyone';
    const { connections } = network.listener;
    let grant: TokenGrant | undefined;
    try {
      if (service === undefined) grant = await tokenOf(incoming, network);
      else if (service === 'acme') {
        const { names = [] } = network.caSites?.() ?? {};
        checkHostAndOrigin(incoming, [...names, ...network.names.list]);
      }
    } finally {
      // An invalid token counts as no token. A BUSY error from this call replaces the token's
      // error.
      if (grant === undefined) connections.anonymous(socket, incoming.url === '/v1/login');
    }
    if (grant === undefined) return 'anyone';
    network.rateLimiter.markAuthenticated(socket.remoteAddress ?? '', this.#clock.now());
    if (!connections.authenticated(socket, grant)) outgoing.shouldKeepAlive = false;
    const hosts = grant.login && network.hostsDigest?.();
    if (hosts !== undefined) outgoing.setHeader(HOSTS_HEADER, hosts);
    addNotice(outgoing, grant, this.#clock.wallMs());
    return grant;
  }
}

/** Tells the client if its token is about to stop working. */
function addNotice(outgoing: ServerResponse, grant: TokenGrant, wallMs: number): void {
  const token = tokenOfGrant(grant);
  const status = token && tokenStatus(token, wallMs);
  if (token === undefined || (status !== 'expiring' && status !== 'rotated')) return;
  const notice: TokenNotice = { status, name: token.name, expiresAt: isoTime(token.expiresMs) };
  outgoing.setHeader(TOKEN_NOTICE_HEADER, formatTokenNotice(notice));
}

/** @returns undefined for a request without a token. @throws UNAUTHORISED, NO_TOKEN. */
async function tokenOf(
  incoming: IncomingMessage,
  network: NetworkCallers,
): Promise<TokenGrant | undefined> {
  checkHostAndOrigin(incoming, network.names.list);
  const { authorization, [QUEUED_BY_HEADER]: queuedBy = '' } = incoming.headers;
  const vaultToken = String(incoming.headers['x-vault-token'] ?? '');
  if (authorization === undefined && vaultToken === '') return undefined;
  const bearer =
    authorization === undefined ? parseVaultToken(vaultToken) : parseAuthorization(authorization);
  const grant = await network.check(bearer, String(queuedBy).split(','));
  if (grant !== undefined) return grant;
  throw new BzzzError('NO_TOKEN', 'the API token is not valid on this host', {
    why: 'the token was revoked or replaced, or was issued by another host',
  });
}
