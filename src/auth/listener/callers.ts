/**
 * Decides what the client behind a request may do: on the unix sockets by the socket, over the
 * network by its token. Over the network it also checks that the request was meant for this host,
 * and bounds what one token has going on at a time.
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

/** What a daemon has that listens on the network. */
export interface NetworkCallers {
  readonly names: HostNames;
  readonly strangers: Strangers;
  readonly listener: Pick<HttpListener, 'connections'>;
  /** What the holder of a bearer may do; undefined if it is not valid. */
  readonly check: (bearer: string, queuedBy: readonly string[]) => Promise<TokenGrant | undefined>;
}

/** By which a program on the host asks for less than its socket gives, such as `read,approve`. */
const LESS = 'x-bzzz-may';
const PLAIN = ['read', 'approve', 'operate'] as const;

type PlainScope = (typeof PLAIN)[number];

/** The rights of a request on a unix socket. @param scopes undefined if it is not restricted. */
function lowered(entry: 'owner' | 'group', scopes: readonly PlainScope[] | undefined): Grant {
  if (scopes === undefined) return entry;
  const may = scopes.map((scope) => ({ scope }));
  return { token: 'of this page', actor: entry, sender: `page of ${entry}`, may, ended: NEVER };
}
const NEVER = new AbortController().signal;

const NOTHING_TO_END = (): void => {};

/** Knows by which entry each connection came. */
export class Callers {
  readonly #entries = new WeakMap<Socket, Entry>();
  /** The scopes that are left to connections that have restricted themselves. */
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
   * To be called before the HTTP server gets the connection. The first call counts.
   * @returns whether this was the first.
   */
  came(connection: Socket, by: Entry): boolean {
    const isFirst = !this.#entries.has(connection);
    if (isFirst) this.#entries.set(connection, by);
    return isFirst;
  }

  /** Has the first request on a connection to a unix socket answered with BUSY. */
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

  /** Whether a connection came over the network, where strangers are. */
  isFromAfar(connection: object): boolean {
    return this.#entries.get(connection as Socket) === 'network';
  }

  /**
   * What the client may do; `anyone` without a token.
   * @throws UNAUTHORISED if the request was not meant for this host; NO_TOKEN if its token is not
   * valid; BUSY if its connection exceeds a limit.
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
   * Counts a request until the returned function is called. It may have to wait for its turn.
   * @throws BUSY if the token has too many.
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
      // Also for a wrong token. Above the rate limit, BUSY replaces its error.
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
