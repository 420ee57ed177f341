/**
 * Serves one ssh-agent connection. Requests are handled one at a time and in order, and the running
 * one is cancelled if the client disconnects.
 * @module
 */
import type { Socket } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import { AgentFrameDecoder, encodeFrame } from './frames.ts';

/** Returns the response to one frame. Never rejects. `signal` aborts if the client disconnects. */
export type FrameHandler = (frame: Uint8Array, signal: AbortSignal) => Promise<Uint8Array>;

/** The timeout for the rest of a partly received frame. */
const FRAME_TIMEOUT_MS = 5_000;

/** Serves the connection until the client closes it or violates the protocol. */
export function serveClient(socket: Socket, clock: Clock, handle: FrameHandler): void {
  const frames = new AgentFrameDecoder();
  const disconnected = new AbortController();
  let isBusy = false;
  /** Runs while a frame is incomplete. */
  const frameTimeout = new Timer(clock);

  const work = async (): Promise<void> => {
    isBusy = true;
    for (let frame = frames.next(); frame !== undefined; frame = frames.next()) {
      frameTimeout.clear();
      const body = await handle(frame, disconnected.signal);
      if (socket.destroyed) return;
      // Backpressure: a client that does not read its responses gets no more.
      if (!socket.write(encodeFrame(body))) await drained(socket);
    }
    isBusy = false;
    if (frames.isBroken) socket.destroy();
    else if (!frames.isEmpty && !frameTimeout.isPending) {
      frameTimeout.set(FRAME_TIMEOUT_MS, () => socket.destroy());
    }
  };

  socket.on('data', (chunk: Buffer) => {
    frames.push(chunk);
    if (frames.isBroken) socket.destroy();
    else if (!isBusy) void work();
  });
  socket.on('close', () => {
    frameTimeout.clear();
    disconnected.abort(new BzzzError('INTERRUPTED', 'the client disconnected'));
  });
  // A `close` event follows every error.
  socket.on('error', () => {});
}

/** Resolves when the write buffer has drained or the socket has closed. */
const drained = (socket: Socket): Promise<void> =>
  new Promise((done) => {
    socket.once('drain', done);
    socket.once('close', done);
  });
