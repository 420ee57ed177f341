/**
 * Serves one client of the agent: reads its frames, answers one after the other, and withdraws what
 * it asked for when it goes away.
 * @module
 */
import type { Socket } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import { Frames, framed } from './frames.ts';
import type { FrameHandler } from './handler.ts';

/** Time for the rest of a frame that has begun. */
const REST_MS = 5_000;

/** Serves the connection until its client closes it, or breaks the protocol. */
export function serveClient(socket: Socket, clock: Clock, handle: FrameHandler): void {
  const frames = new Frames();
  const gone = new AbortController();
  let isBusy = false;
  /** Runs while a frame has begun and not ended. */
  let patience: Cancel | undefined;
  const endPatience = (): void => {
    patience?.();
    patience = undefined;
  };

  const work = async (): Promise<void> => {
    isBusy = true;
    for (let frame = frames.next(); frame !== undefined; frame = frames.next()) {
      endPatience();
      const body = await handle(frame, gone.signal);
      if (socket.destroyed) return;
      // Who does not read the answers gets no more of them.
      if (!socket.write(framed(body))) await drained(socket);
    }
    isBusy = false;
    if (frames.isBroken) socket.destroy();
    else if (!frames.isEmpty) patience ??= clock.after(REST_MS, () => socket.destroy());
  };

  socket.on('data', (chunk) => {
    frames.push(chunk);
    if (frames.isBroken) socket.destroy();
    else if (!isBusy) void work();
  });
  socket.on('close', () => {
    endPatience();
    gone.abort(new BzzzError('INTERRUPTED', 'the client went away'));
  });
  // `close` follows.
  socket.on('error', () => {});
}

/** Resolves when the client has read what was written, or has gone. */
const drained = (socket: Socket): Promise<void> =>
  new Promise((done) => {
    socket.once('drain', done);
    socket.once('close', done);
  });
