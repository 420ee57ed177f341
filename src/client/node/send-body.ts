/**
 * Streams a request body with backpressure.
 * @module
 */
import type { ClientRequest } from 'node:http';
import { toBzzzError } from '../../base/errors.ts';

/**
 * Writes the parts one at a time, so their source may reuse its buffer. It stops when the response
 * begins or the request fails. An error of `parts` destroys the request, so that the daemon discards
 * the incomplete body. Never rejects.
 * @param onSent receives the number of bytes sent so far.
 */
export async function sendBody(
  outgoing: ClientRequest,
  parts: AsyncIterable<Uint8Array>,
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
      if (isOver) return;
      await new Promise<void>((done) => {
        resume = done;
        outgoing.write(part, (error) => (error ? stop() : done()));
      });
      if (isOver) return;
      sent += part.length;
      onSent?.(sent);
    }
    outgoing.end();
  } catch (thrown) {
    outgoing.destroy(toBzzzError(thrown, 'BAD_REQUEST'));
  }
}
