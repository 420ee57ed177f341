/**
 * Limits a connection to 16 requests until its IP address has authenticated. An unauthenticated
 * client then has to reconnect, and new connections are rate-limited.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ConnectionRateLimiter } from './connection-rate.ts';

/** More than a browser needs to load the web UI. */
const MAX_REQUESTS = 16;

export class UnauthenticatedRequestLimit {
  readonly #rateLimiter: Pick<ConnectionRateLimiter, 'isAuthenticated'>;
  readonly #now: () => number;
  readonly #counts = new WeakMap<Socket, number>();

  /** @param now monotonic time in ms. */
  constructor(rateLimiter: Pick<ConnectionRateLimiter, 'isAuthenticated'>, now: () => number) {
    this.#rateLimiter = rateLimiter;
    this.#now = now;
  }

  /**
   * Counts a request, and turns keep-alive off for the last one allowed.
   * @returns false for pipelined requests beyond the limit, which get no response.
   */
  admits({ socket, method, headers }: IncomingMessage, outgoing: ServerResponse): boolean {
    if (this.#rateLimiter.isAuthenticated(socket.remoteAddress ?? '', this.#now())) return true;
    const count = (this.#counts.get(socket) ?? 0) + 1;
    this.#counts.set(socket, count);
    const hasBody = 'transfer-encoding' in headers || 'content-length' in headers;
    // Close the connection if a GET or HEAD request has a body, which is never read and may be
    // endless.
    const hasUnreadBody = hasBody && (method === 'GET' || method === 'HEAD');
    if (count >= MAX_REQUESTS || hasUnreadBody) outgoing.shouldKeepAlive = false;
    return count <= MAX_REQUESTS;
  }
}
