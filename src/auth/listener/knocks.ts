/**
 * Limits a connection to 16 requests until its IP address has authenticated. An unauthenticated
 * client then has to reconnect, and new connections are rate-limited.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Strangers } from './strangers.ts';

/** More than a browser needs to load the web UI. */
const REQUESTS = 16;

export class Knocks {
  readonly #strangers: Pick<Strangers, 'knows'>;
  readonly #now: () => number;
  readonly #asked = new WeakMap<Socket, number>();

  /** @param now monotonic time in ms. */
  constructor(strangers: Pick<Strangers, 'knows'>, now: () => number) {
    this.#strangers = strangers;
    this.#now = now;
  }

  /**
   * Counts a request, and turns keep-alive off for the last one allowed.
   * @returns false for pipelined requests beyond the limit, which get no response.
   */
  admits({ socket, method, headers }: IncomingMessage, outgoing: ServerResponse): boolean {
    if (this.#strangers.knows(socket.remoteAddress ?? '', this.#now())) return true;
    const asked = (this.#asked.get(socket) ?? 0) + 1;
    this.#asked.set(socket, asked);
    const hasBody = 'transfer-encoding' in headers || 'content-length' in headers;
    // The body of a GET or HEAD request is never read, and it may be endless.
    const isOdd = hasBody && (method === 'GET' || method === 'HEAD');
    if (asked >= REQUESTS || isOdd) outgoing.shouldKeepAlive = false;
    return asked <= REQUESTS;
  }
}
