/**
 * Decides what the client behind a request may do: on the unix sockets by the socket, over the
 * network by its token. Over the network it also checks that the request was meant for this host,
 * and bounds what one token has going on at a time.
 * @module
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { QUEUED_BY_HEADER } from '../../base/token-text.ts';
import { checkCalled, type HostNames } from './host-names.ts';
import type { HttpListener } from './listener.ts';
import type { Grant, TokenGrant } from './scope.ts';
import type { Strangers } from './strangers.ts';

export type Entry = 'owner' | 'group' | 'network';

/** What a daemon has that listens on the network. */
export interface NetworkCallers {
  readonly names: HostNames;
  readonly strangers: Strangers;
  readonly listener: Pick<HttpListener, 'authenticated'>;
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

/** Running requests of one token, and how many of them may be streams. */
const MOST = { request: 64, stream: 16 } as const;
const NOTHING_TO_END = (): void => {};

/** Knows by which entry each connection came. */
export class Callers {
  readonly #entries = new WeakMap<Socket, Entry>();
  /** The scopes that are left to connections that have restricted themselves. */
  readonly #restricted = new WeakMap<Socket, readonly PlainScope[]>();
  readonly #clock: Clock;
  readonly #network: NetworkCallers | undefined;
  /** Running requests by token and kind. */
  readonly #running = new Map<string, number>();

  constructor(clock: Clock, network?: NetworkCallers) {
    this.#clock = clock;
    this.#network = network;
  }

  /** To be called before the HTTP server gets the connection. The first call counts. */
  came(connection: Socket, by: Entry): void {
    if (!this.#entries.has(connection)) this.#entries.set(connection, by);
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
   * valid.
   */
  async grantOf({ socket, headers }: IncomingMessage): Promise<Grant> {
    const entry = this.#entries.get(socket);
    if (entry === 'owner' || entry === 'group') return lowered(entry, this.#restricted.get(socket));
    const network = this.#network;
    if (network === undefined) return 'anyone';
    checkCalled(headers, network.names.list);
    const { authorization } = headers;
    if (authorization === undefined) return 'anyone';
    const [, bearer = ''] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
    const granted = await network.check(bearer, String(headers[QUEUED_BY_HEADER] ?? '').split(','));
    if (granted === undefined) {
      throw new BzzzError('NO_TOKEN', 'the token of this request is not valid here', {
        why: 'it was revoked, has expired, or belongs to another host',
      });
    }
    network.strangers.welcome(socket.remoteAddress ?? '', this.#clock.now());
    network.listener.authenticated(socket, granted);
    return granted;
  }

  /**
   * Counts a request until the returned function is called.
   * @throws BUSY if the token has too many.
   */
  begin(granted: Grant, kind: keyof typeof MOST): () => void {
    if (typeof granted === 'string') return NOTHING_TO_END;
    const key = `${kind} ${granted.token}`;
    const count = (this.#running.get(key) ?? 0) + 1;
    if (count > MOST[kind]) {
      throw new BzzzError('BUSY', `the token ${granted.token} has ${MOST[kind]} ${kind}s running`, {
        hint: 'wait for some of them, or use a token for each program',
      });
    }
    this.#running.set(key, count);
    return () => {
      const left = (this.#running.get(key) ?? 1) - 1;
      if (left === 0) this.#running.delete(key);
      else this.#running.set(key, left);
    };
  }
}
