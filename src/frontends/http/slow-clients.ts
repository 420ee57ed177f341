/**
 * Disconnects clients that stop sending in the middle of a request's body. A client that waits
 * because the daemon reads slowly, for instance from a slow disk, must not be disconnected. Node's
 * own time limit cannot tell the two apart.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isLingering } from '../../auth/listener/lingering-close.ts';

/** Bytes that restart the time limit, so that a byte now and then does not. */
const PROGRESS_BYTES = 65_536;
/** Checks within the time limit. */
const CHECKS = 20;

/**
 * Watches a request until its body is complete.
 * @param limitMs time limit for each 64 KiB.
 * @param disconnect called when the client exceeds it.
 */
export function watchBody(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  limitMs: number,
  disconnect: () => void,
): void {
  const { socket } = incoming;
  let mark = socket.bytesRead;
  let waits = 0;
  // Checks are counted instead of time: while this process is blocked, it receives nothing.
  const timer = setInterval(() => {
    if (incoming.complete || socket.destroyed || isLingering(socket)) {
      clearInterval(timer);
      return;
    }
    // After the answer was sent, nobody reads the rest of the body.
    const isDaemonSlow = incoming.readableLength > 0 && !outgoing.writableFinished;
    if (isDaemonSlow) return;
    if (socket.bytesRead - mark >= PROGRESS_BYTES) {
      mark = socket.bytesRead;
      waits = 0;
      return;
    }
    if (++waits < CHECKS) return;
    clearInterval(timer);
    disconnect();
  }, limitMs / CHECKS).unref();
}
