/**
 * Admission control for the connections of the HTTP listener. A client can prove that it has a
 * token only with its first request, so a new connection is never refused. It moves between pools:
 *
 * | pool            | connections                     | when the pool is full                  |
 * | --------------- | ------------------------------- | -------------------------------------- |
 * | `new`           | have sent no request but logins | one is evicted                         |
 * | `anonymous`     | have sent no valid token        | one is evicted                         |
 * | `authenticated` | have sent a token that is valid | the request is answered with `BUSY`    |
 *
 * `ConnectionRateLimiter` limits how fast each IP address may open connections. A plain HTTP
 * connection above that rate must send a valid token in its first request. A TLS connection above
 * that rate waits before its handshake, which is the expensive part. It proceeds when the rate
 * allows it, or when another connection from its address has sent a valid token.
 * @module
 */
import type { Socket } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import { callerText, type TokenGrant } from '../scope.ts';
import type { ConnectionRateLimiter } from './connection-rate.ts';

type Pool = 'new' | 'anonymous' | 'authenticated';

interface Connection {
  readonly socket: Socket;
  readonly tuple: string;
  readonly from: string;
  readonly startedMs: number;
  /**
   * Whether the connection exceeded its address's rate limit, and is served only with a valid
   * token.
   */
  needsToken: boolean;
  hasRequested: boolean;
  /**
   * The token that protects the connection from eviction, until the token is revoked or expires.
   */
  grant?: Pick<TokenGrant, 'token' | 'ended'>;
}

const MAX_ANONYMOUS = 256;
/** The size of the `authenticated` pool, as a multiple of the connection limit of one token. */
const BUSY_TOKENS = 4;
/** Keep-alive connections per token. Further ones are closed after one response. */
const MAX_KEEP_ALIVE = 256;
/** The longest wait for a TLS handshake. */
const WAIT_MS = 10_000;
/** Waiting handshakes start in batches, so that they do not stall the event loop. */
const BATCH = 32;
const BATCH_EVERY_MS = 25;
/** Far more than a ClientHello, which is all that a client sends before the server responds. */
const MAX_HELLO_BYTES = 65_536;
const HELLO_CHECK_MS = 10;

/** The TCP 4-tuple, which is the same for a socket and the TLS socket on top of it. */
const tupleOf = (socket: Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;

const poolOf = ({ grant, hasRequested }: Connection): Pool => {
  if (grant?.ended.aborted === false) return 'authenticated';
  return hasRequested ? 'anonymous' : 'new';
};

/** The open connections of one listener. */
export class Connections {
  readonly #poolSize: number;
  readonly #rateLimiter: Pick<ConnectionRateLimiter, 'admits' | 'isAuthenticated'>;
  readonly #clock: Clock;
  /** Keyed by 4-tuple, oldest first. */
  readonly #open = new Map<string, Connection>();
  /** The functions that start the handshakes of waiting connections. */
  readonly #waiting = new Map<Connection, () => void>();
  #nextBatch: Cancel | undefined;

  /**
   * @param poolSize the size of the `new` pool, and the most connections that one token may have.
   */
  constructor(
    poolSize: number,
    deps: {
      readonly rateLimiter: Pick<ConnectionRateLimiter, 'admits' | 'isAuthenticated'>;
      readonly clock: Clock;
    },
  ) {
    this.#poolSize = poolSize;
    this.#rateLimiter = deps.rateLimiter;
    this.#clock = deps.clock;
  }

  get sockets(): readonly Socket[] {
    return [...this.#open.values()].map(({ socket }) => socket);
  }

  /**
   * Adds a new connection.
   * @param serve called when the connection may proceed, unless it is closed first.
   */
  add(socket: Socket, isTls: boolean, serve: () => void): void {
    const from = socket.remoteAddress ?? '';
    const startedMs = this.#clock.now();
    const isOverRate = !this.#rateLimiter.admits(from, startedMs);
    const tuple = tupleOf(socket);
    const needsToken = isOverRate && !isTls;
    const connection = {
      socket,
      tuple,
      from,
      startedMs,
      needsToken,
      hasRequested: false,
    };
    this.#evictIfFull('new', this.#poolSize);
    this.#open.set(tuple, connection);
    socket.once('close', () => {
      if (this.#open.get(tuple) === connection) this.#open.delete(tuple);
      this.#waiting.delete(connection);
    });
    if (isOverRate && isTls) {
      this.#waiting.set(connection, serve);
      this.#scheduleBatch();
    } else serve();
  }

  /**
   * Records a request without a valid token.
   * @param isLogin keeps the connection in the larger pool, so that a burst of logins succeeds.
   * @throws BUSY if the connection exceeded the rate limit and therefore needs a token.
   */
  anonymous(socket: Socket, isLogin = false): void {
    const connection = this.#open.get(tupleOf(socket));
    if (connection === undefined) return;
    if (!isLogin) this.#noteRequest(connection);
    const { needsToken, from, startedMs } = connection;
    if (!needsToken || this.#rateLimiter.isAuthenticated(from, startedMs)) return;
    throw new BzzzError('BUSY', `too many unauthenticated connections from ${from}`, {
      why: 'connections are rate-limited for addresses that have not recently sent a valid token',
      hint: 'retry in a second, or send a token',
    });
  }

  /**
   * Records a request with a valid token, which protects its connection from eviction.
   * @returns whether the connection may be kept alive after the response.
   * @throws BUSY if the token or the listener has too many connections.
   */
  authenticated(socket: Socket, grant: TokenGrant): boolean {
    const connection = this.#open.get(tupleOf(socket));
    if (connection === undefined || poolOf(connection) === 'authenticated') return true;
    const all = this.#members('authenticated');
    const own = all.filter((other) => other.grant?.token === grant.token).length;
    if (own >= this.#poolSize || all.length >= BUSY_TOKENS * this.#poolSize) {
      this.#noteRequest(connection);
      const who = own >= this.#poolSize ? callerText(grant.token) : 'this host';
      throw new BzzzError('BUSY', `${who} has too many open connections`, {
        hint: 'retry in a second, and send fewer requests in parallel',
      });
    }
    connection.grant = grant;
    connection.hasRequested = true;
    connection.needsToken = false;
    return own < Math.min(MAX_KEEP_ALIVE, this.#poolSize / 2);
  }

  /**
   * Closes a connection that keeps sending while its handshake waits for a certificate. Node buffers
   * that data without a limit and reports no event, so this has to poll.
   */
  watchHandshake(secure: Socket): Cancel {
    const socket = this.#open.get(tupleOf(secure))?.socket;
    const check = (): void => {
      if (socket === undefined || socket.bytesRead > MAX_HELLO_BYTES) secure.destroy();
      else if (!socket.destroyed) cancel = this.#clock.after(HELLO_CHECK_MS, check);
    };
    let cancel = this.#clock.after(HELLO_CHECK_MS, check);
    return () => cancel();
  }

  /** Closes the connections that wait for their handshake. */
  stop(): void {
    this.#nextBatch?.();
    this.#nextBatch = undefined;
    for (const { socket } of this.#waiting.keys()) socket.destroy();
    this.#waiting.clear();
  }

  #noteRequest(connection: Connection): void {
    if (connection.hasRequested) return;
    this.#evictIfFull('anonymous', MAX_ANONYMOUS);
    connection.hasRequested = true;
  }

  #members(pool: Pool): readonly Connection[] {
    return [...this.#open.values()].filter((connection) => poolOf(connection) === pool);
  }

  /**
   * If a pool is full, evicts the oldest connection of its largest group. Each address that
   * recently sent a valid token has its own group. All other addresses share one group.
   */
  #evictIfFull(pool: Pool, limit: number): void {
    if (this.#open.size < limit) return;
    const members = this.#members(pool);
    if (members.length < limit) return;
    const groups = Map.groupBy(members, ({ from, startedMs }) =>
      this.#rateLimiter.isAuthenticated(from, startedMs) ? from : '',
    );
    const [largest = []] = [...groups.values()].sort((a, b) => b.length - a.length);
    // Evict connections above the rate limit first, because a flood consists of those.
    const victim = largest.find((one) => one.needsToken || this.#waiting.has(one)) ?? largest[0];
    if (victim === undefined) return;
    this.#open.delete(victim.tuple);
    this.#waiting.delete(victim);
    victim.socket.destroy();
  }

  #scheduleBatch(): void {
    this.#nextBatch ??= this.#clock.after(BATCH_EVERY_MS, () => {
      this.#nextBatch = undefined;
      this.#startBatch();
      if (this.#waiting.size > 0) this.#scheduleBatch();
    });
  }

  /**
   * Starts the newest handshakes first, because the clients of the oldest are about to time out.
   */
  #startBatch(): void {
    const nowMs = this.#clock.now();
    let started = 0;
    for (const [connection, serve] of [...this.#waiting].reverse()) {
      if (started === BATCH) return;
      if (this.#rateLimiter.admits(connection.from, nowMs)) {
        this.#waiting.delete(connection);
        started++;
        serve();
      } else if (nowMs - connection.startedMs > WAIT_MS) connection.socket.destroy();
    }
  }
}
