/**
 * Bounds what clients can ask on one connection before a valid token comes from their address. New
 * connections are counted, so strangers who have to connect again cannot take the host's time.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Strangers } from './strangers.ts';

/** More than a browser needs for the files of a page. */
const REQUESTS = 16;

/** One for each server. */
export class Knocks {
  readonly #strangers: Pick<Strangers, 'knows'>;
  readonly #now: () => number;
  readonly #asked = new WeakMap<Socket, number>();

  /** @param now monotonic, in ms. */
  constructor(strangers: Pick<Strangers, 'knows'>, now: () => number) {
    this.#strangers = strangers;
    this.#now = now;
  }

  /**
   * Has the connection end after the answer to the last request that a stranger may make.
   * @returns false for those behind it, which get no answer.
   */
  admits({ socket, method, headers }: IncomingMessage, outgoing: ServerResponse): boolean {
    if (this.#strangers.knows(socket.remoteAddress ?? '', this.#now())) return true;
    const asked = (this.#asked.get(socket) ?? 0) + 1;
    this.#asked.set(socket, asked);
    const hasBody = 'transfer-encoding' in headers || 'content-length' in headers;
    // Nobody reads the body of such a request, which may have no end.
    const isOdd = hasBody && (method === 'GET' || method === 'HEAD');
    if (asked >= REQUESTS || isOdd) outgoing.shouldKeepAlive = false;
    return asked <= REQUESTS;
  }
}
