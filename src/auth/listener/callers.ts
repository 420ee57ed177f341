/**
 * Authenticates HTTP requests and returns the caller's rights (its grant). On a unix socket, the
 * socket's file permissions decide. Over the network, a bearer token does; there the `Host` and
 * `Origin` headers are checked too, and each token has a concurrency limit.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { QUEUED_BY_HEADER } from '../../base/token-text.ts';
import type { Grant, TokenGrant } from '../scope.ts';
import { bearerIn } from './authorization.ts';
import { checkCalled, type HostNames } from './host-names.ts';
import type { HttpListener } from './listener.ts';
import { type RequestKind, RequestSlots } from './request-slots.ts';
import type { Strangers } from './strangers.ts';

export type Entry = 'owner' | 'group' | 'network';

/** The parts that exist only if the daemon listens on the network. */
export interface NetworkCallers {
  readonly names: HostNames;
  readonly strangers: Strangers;
  readonly listener: Pick<HttpListener, 'connections'>;
  /** Returns the rights of a bearer token, or undefined if it is invalid. */
  readonly check: (bearer: string, queuedBy: readonly string[]) => Promise<TokenGrant | undefined>;
}

/** A local client can drop privileges with this header, for example to `read,approve`. */
const LESS = 'x-bzzz-may';
const PLAIN = ['read', 'approve', 'operate'] as const;

type PlainScope = (typeof PLAIN)[number];

/**
 * The rights of a request on a unix socket.
 * @param scopes undefined if it dropped no privileges.
 */
function lowered(entry: 'owner' | 'group', scopes: readonly PlainScope[] | undefined): Grant {
  if (scopes === undefined) return entry;
  const may = scopes.map((scope) => ({ scope }));
  return { token: 'of this page', actor: entry, sender: `page of ${entry}`, may, ended: NEVER };
}
const NEVER = new AbortController().signal;

const NOTHING_TO_END = (): void => {};

/** Tracks the listener on which each connection arrived. */
export class Callers {
  readonly #entries = new WeakMap<Socket, Entry>();
  /** The remaining scopes of connections that have dropped privileges. */
  readonly #restricted = new WeakMap<Socket, readonly PlainScope[]>();
  readonly #clock: Clock;
  readonly #network: NetworkCallers | undefined;
  readonly #slots: RequestSlots;
  /** Connections that exceeded the limit of their unix socket. */
  readonly #surplus = new WeakSet<Socket>();

  constructor(clock: Clock, network?: NetworkCallers) {
    this.#clock = clock;
    this.#network = network;
    this.#slots = new RequestSlots(clock);
  }

  /**
   * Records the origin of a connection. Call it before the HTTP server gets the connection.
   * @returns false if the connection was already registered. The first origin stays.
   */
  came(connection: Socket, by: Entry): boolean {
    const isFirst = !this.#entries.has(connection);
    if (isFirst) this.#entries.set(connection, by);
    return isFirst;
  }

  /** Makes the first request on a unix socket connection fail with BUSY. */
  turnAway(connection: Socket): void {
    this.#surplus.add(connection);
  }

  /**
   * Applies the header `x-bzzz-may` to the request and to all later ones on its connection, so that
   * a request smuggled through a proxy gains nothing. Unknown scopes are ignored. Must be called
   * for every request as soon as its headers are parsed.
   */
  restrict({ socket, headers }: IncomingMessage): void {
    if (headers[LESS] === undefined) return;
    const wanted = String(headers[LESS]).split(',');
    const left = (this.#restricted.get(socket) ?? PLAIN).filter((scope) => wanted.includes(scope));
    this.#restricted.set(socket, left);
  }

  isFromAfar(connection: object): boolean {
    return this.#entries.get(connection as Socket) === 'network';
  }

  /**
   * Returns the caller's rights, which are `anyone` if a network request has no token.
   * @throws UNAUTHORISED if `Host` or `Origin` is wrong; NO_TOKEN if the token is invalid; BUSY if
   * the connection exceeds a limit.
   */
  async grantOf(incoming: IncomingMessage, outgoing: ServerResponse): Promise<Grant> {
    try {
      return await this.#grantOf(incoming, outgoing);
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
  async begin(granted: Grant, kind: RequestKind): Promise<() => void> {
    return typeof granted === 'string' ? NOTHING_TO_END : this.#slots.take(granted.token, kind);
  }

  async #grantOf(incoming: IncomingMessage, outgoing: ServerResponse): Promise<Grant> {
    const { socket } = incoming;
    if (this.#surplus.has(socket)) {
      throw new BzzzError('BUSY', 'the daemon has too many connections on its control socket', {
        hint: 'retry in a second, or close programs that keep connections open',
      });
    }
    const entry = this.#entries.get(socket);
    if (entry === 'owner' || entry === 'group') return lowered(entry, this.#restricted.get(socket));
    const network = this.#network;
    if (network === undefined) return 'anyone';
    const { connections } = network.listener;
    let granted: TokenGrant | undefined;
    try {
      granted = await tokenOf(incoming, network);
    } finally {
      // An invalid token counts as no token. Above the rate limit, BUSY replaces its error.
      if (granted === undefined) connections.anonymous(socket);
    }
    if (granted === undefined) return 'anyone';
    network.strangers.welcome(socket.remoteAddress ?? '', this.#clock.now());
    if (!connections.authenticated(socket, granted)) outgoing.shouldKeepAlive = false;
    return granted;
  }
}

/** @returns undefined for a request without a token. @throws UNAUTHORISED, NO_TOKEN. */
async function tokenOf(
  incoming: IncomingMessage,
  network: NetworkCallers,
): Promise<TokenGrant | undefined> {
  checkCalled(incoming, network.names.list);
  const { authorization, [QUEUED_BY_HEADER]: queuedBy = '' } = incoming.headers;
  if (authorization === undefined) return undefined;
  const granted = await network.check(bearerIn(authorization), String(queuedBy).split(','));
  if (granted !== undefined) return granted;
  throw new BzzzError('NO_TOKEN', 'the token of this request is not valid here', {
    why: 'it was revoked, has expired, or belongs to another host',
  });
}
