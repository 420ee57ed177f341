/**
 * Protection against slow uploads (slowloris). Disconnects a client that stalls in the middle of a
 * request body, but not one that is held back because the daemon reads slowly. Node's own request
 * timeout cannot tell the two apart.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isLingering } from '../../auth/listener/lingering-close.ts';
import { tooSlow } from '../../base/progress-deadline.ts';

/** The progress that resets the timeout. An occasional byte is not enough. */
const PROGRESS_BYTES = 65_536;
/** The number of checks per timeout. */
const CHECKS = 20;

/**
 * Watches a request until its body is complete.
 * @param limitMs the timeout for each 64 KiB.
 * @param disconnect called on timeout.
 */
export function watchBody(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  limitMs: number,
  disconnect: (reason: string) => void,
): void {
  const { socket } = incoming;
  let mark = socket.bytesRead;
  let waits = 0;
  // Count checks instead of measuring time, so that a stall of this process does not count against
  // the client.
  const timer = setInterval(() => {
    if (incoming.complete || socket.destroyed || isLingering(socket)) {
      clearInterval(timer);
      return;
    }
    // Unread data means that the daemon is the slow side, unless it has already sent its response.
    const isDaemonSlow = incoming.readableLength > 0 && !outgoing.writableFinished;
    if (isDaemonSlow) return;
    if (socket.bytesRead - mark >= PROGRESS_BYTES) {
      mark = socket.bytesRead;
      waits = 0;
      return;
    }
    if (++waits < CHECKS) return;
    clearInterval(timer);
    disconnect(tooSlow(socket.bytesRead - mark, limitMs).message);
  }, limitMs / CHECKS).unref();
}
