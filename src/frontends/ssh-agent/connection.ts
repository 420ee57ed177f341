/**
 * Serves one client of the agent: reads its frames, answers one after the other, and withdraws what
 * it asked for when it goes away.
 * @module
 */
import type { Socket } from 'node:net';
import { AGENT_BUDGETS } from '../../base/budgets.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import { excessOf, measureBytes } from '../../system/limits/measure.ts';
import type { Meter } from '../../system/limits/meter.ts';
import { runAs } from '../../system/limits/sender.ts';
import { Frames, framed } from './frames.ts';
import { FAILURE, requestType } from './protocol.ts';

/** Time for the rest of a frame that has begun. */
const REST_MS = 5_000;

export interface ConnectionDeps {
  readonly clock: Clock;
  readonly meter: Meter;
  /** Shared by all clients of a socket. Never the owner: the socket may be forwarded. */
  readonly sender: string;
  /** Answers a frame; must not throw. @param gone aborts when the client goes away. */
  readonly answer: (frame: Uint8Array, gone: AbortSignal) => Promise<Uint8Array>;
}

/** Serves the connection until its client closes it, or breaks the protocol. */
export function serveClient(socket: Socket, deps: ConnectionDeps): void {
  const { clock } = deps;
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
      const body = await dispatch(frame, gone.signal, deps);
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
    gone.abort();
  });
  // `close` follows.
  socket.on('error', () => {});
}

/** Charges a frame and answers it. Above the rate it waits, because ssh does not retry. */
async function dispatch(
  frame: Uint8Array,
  gone: AbortSignal,
  deps: ConnectionDeps,
): Promise<Uint8Array> {
  const { clock, meter, sender } = deps;
  const name = requestType(frame);
  const account = { sender, name, budget: AGENT_BUDGETS[name] };
  const size = measureBytes(frame.length);
  const waitMs = meter.reserve(account, size);
  if (waitMs > 0) await pause(clock, waitMs, gone);
  if (gone.aborted) {
    // Otherwise clients that leave at once could run up a debt that others have to wait for.
    meter.refund(account, size);
    return FAILURE;
  }
  await meter.turn(sender);
  if (excessOf(size, account.budget.request) !== undefined) return FAILURE;
  const response = await runAs(sender, () => deps.answer(frame, gone));
  const sent = measureBytes(response.length);
  meter.chargeMore(account, sent);
  return excessOf(sent, account.budget.response) === undefined ? response : FAILURE;
}

/** Resolves when the client has read what was written, or has gone. */
const drained = (socket: Socket): Promise<void> =>
  new Promise((done) => {
    socket.once('drain', done);
    socket.once('close', done);
  });
