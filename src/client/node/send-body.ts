/**
 * Streams a request body with backpressure.
 * @module
 */
import type { ClientRequest } from 'node:http';
import { toBzzzError } from '../../base/errors.ts';

/** The largest write to a network socket, so that a slow link still reports progress often. */
export const STEP_BYTES = 65_536;

/**
 * Writes the parts one at a time, so their source may reuse its buffer. It stops when the response
 * begins or the request fails. An error of `parts` destroys the request, so that the daemon discards
 * the incomplete body. Never rejects.
 * @param onSent receives the number of bytes sent so far.
 */
export async function sendBody(
  outgoing: ClientRequest,
  parts: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  onSent?: (bytes: number) => void,
): Promise<void> {
  let isOver = false;
  let resume = (): void => {};
  const stop = (): void => {
    isOver = true;
    resume();
  };
  outgoing.once('close', stop).once('response', (response) => {
    stop();
    response.once('close', () => outgoing.writableEnded || outgoing.destroy());
  });
  try {
    let sent = 0;
    onSent?.(sent);
    for await (const part of parts) {
      const isUnixSocket = sent > 0 && outgoing.socket?.remotePort === undefined;
      const step = isUnixSocket ? part.length : STEP_BYTES;
      for (let at = 0; at < part.length; at += step) {
        const slice = part.subarray(at, at + step);
        if (isOver) return;
        await new Promise<void>((done) => {
          resume = done;
          outgoing.write(slice, (error) => (error ? stop() : done()));
        });
        if (isOver) return;
        sent += slice.length;
        onSent?.(sent);
      }
    }
    outgoing.end();
  } catch (thrown) {
    outgoing.destroy(toBzzzError(thrown, 'BAD_REQUEST'));
  }
}
