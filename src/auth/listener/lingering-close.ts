/**
 * Lingering close (RFC 9112, section 9.6). Closing a socket with unread data resets the connection,
 * and a client that is still sending then loses the response. So after an early response the server
 * closes only its own direction, and discards what arrives until the client is done.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export interface LingerLimits {
  readonly totalMs: number;
  /** The longest time without new data. */
  readonly idleMs: number;
  readonly bytes: number;
}

/** The times are nginx's defaults. The size is that of the largest valid body. */
const LINGER: LingerLimits = { totalMs: 30_000, idleMs: 5_000, bytes: 1_024 * 1_048_576 };
/** The number of checks per `idleMs`. */
const CHECKS = 20;
/** A body of up to this size is cheaper to discard than a new connection is to open. */
const SMALL_BODY_BYTES = 65_536;

const lingering = new WeakSet<object>();
const discarded = new WeakSet<IncomingMessage>();

/** Whether a connection has had its last response. Further requests on it must be ignored. */
export const isLingering = (socket: object): boolean => lingering.has(socket);

/** Whether part of the body was discarded, so that a reader must not treat it as complete. */
export const isDiscarded = (incoming: IncomingMessage): boolean => discarded.has(incoming);

/**
 * Ends the sending direction, and destroys the socket when the client has ended its own or a limit
 * is reached. The caller has to keep the socket reading.
 */
export function linger(socket: Socket, limits = LINGER): void {
  if (lingering.has(socket) || socket.destroyed) return;
  lingering.add(socket);
  const first = socket.bytesRead;
  const everyMs = limits.idleMs / CHECKS;
  let last = first;
  let checks = 0;
  let idleChecks = 0;
  // Count checks instead of measuring time, so that a stall of this process does not count as the
  // client being idle.
  const timer = setInterval(() => {
    idleChecks = socket.bytesRead === last ? idleChecks + 1 : 0;
    last = socket.bytesRead;
    const isLate = idleChecks >= CHECKS || ++checks * everyMs >= limits.totalMs;
    if (isLate || last - first > limits.bytes) socket.destroy();
  }, everyMs).unref();
  socket.once('close', () => clearInterval(timer));
  socket.end();
}

/** If the response is sent before the body has arrived, discards the rest and closes gracefully. */
export function lingerIfUnread(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  limits = LINGER,
): void {
  const { socket } = incoming;
  // This must run before Node's own listener, which calls `destroySoon` after the last response.
  outgoing.prependOnceListener('finish', () => {
    if (incoming.complete) return;
    discarded.add(incoming);
    socket.destroySoon = () => linger(socket, limits);
    // A reader that stopped early may have left its listener, which keeps the stream paused.
    incoming.removeAllListeners('readable');
    incoming.on('data', () => undefined).resume();
    incoming.once('end', () => {
      Reflect.deleteProperty(socket, 'destroySoon');
      if (isLingering(socket)) socket.destroySoon();
    });
  });
}

/** Turns keep-alive off if a large body is still unread. Call it before the headers are sent. */
export function closeIfUnread(incoming: IncomingMessage, outgoing: ServerResponse): void {
  const { 'content-length': length = 0, 'transfer-encoding': coding } = incoming.headers;
  const mayBeLarge = coding !== undefined || Number(length) > SMALL_BODY_BYTES;
  if (mayBeLarge && !incoming.complete) outgoing.shouldKeepAlive = false;
}
