/**
 * Double buffering for a download. Node delivers a response in new buffers of at most 64 KiB, and
 * writing each of them to a file costs more than gathering them first.
 * @module
 */
import type { IncomingMessage } from 'node:http';
import { finished } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { free } from '../../base/free.ts';

const BATCH_BYTES = 524_288;

/**
 * Yields the bytes that have arrived since the previous part, without waiting for a full batch. A
 * part is valid only until the next one is requested.
 * @param response must have a connection of its own.
 * @throws the error of the response, after the bytes that preceded it.
 */
export async function* receiveBody(response: IncomingMessage): AsyncGenerator<Uint8Array> {
  let [filling, lent] = [Buffer.alloc(0), Buffer.alloc(0)];
  let filled = 0;
  const state: { isOver?: true; error?: unknown; wake?: () => void } = {};
  response.on('data', (chunk: Buffer) => {
    const end = filled + chunk.length;
    if (end > filling.length) filling = Buffer.concat([filling.subarray(0, filled)], 2 * end);
    filling.set(chunk, filled);
    filled = end;
    free(chunk);
    if (filled >= BATCH_BYTES) response.pause();
    state.wake?.();
  });
  // This runs after the HTTP parser. Unless a chunk is queued, nothing refers to its input any more.
  response.socket.on('data', (input: Buffer) => {
    if (response.readableLength === 0) free(input);
  });
  finished(response, (error) => {
    state.isOver = true;
    state.error = error;
    state.wake?.();
  });
  try {
    while (filled > 0 || !state.isOver) {
      if (filled === 0) {
        await new Promise<void>((done) => {
          state.wake = done;
        });
        // Let the event loop empty the socket.
        await setImmediate();
        continue;
      }
      const part = filling.subarray(0, filled);
      [filling, lent, filled] = [lent, filling, 0];
      response.resume();
      yield part;
    }
    if (state.error) throw state.error;
  } finally {
    response.destroy();
  }
}
