/**
 * The requests of a handover. Each starts work that may take hours.
 * The sender repeats it with the same `run` until the work is done (long polling). That also renews
 * the work's lease, so the work ends when its sender gives up.
 *
 * | topic | the receiver |
 * | --- | --- |
 * | `handover/pull` | copies the versions and small contents of `source` |
 * | `handover/push` | is about to be removed, and hands over everything that it has |
 * @module
 */
import { z } from 'zod';
import { field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { omittedByPreviousRelease } from '../../base/previous-release.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { Timer } from '../../base/task.ts';

export const RUN_BYTES = 8;
const MESSAGE_BYTES = 1_024;
/** How long a request waits for the work, and the least interval between two requests. */
const POLL_MS = { wait: 500, interval: 100 } as const;
const LEASE_MS = 6_000;

const run: z.ZodType<Uint8Array> = field.bytes(RUN_BYTES);

const pullResponse = wireObject({
  isDone: z.boolean(),
  /** The size of the receiver's versions and small contents. */
  storedBytes: field.uint,
});
export type PullResponse = z.infer<typeof pullResponse>;

export const pullRpc = rpc(
  'handover/pull',
  messageCodec('copy request', wireObject({ run, source: field.peerId }), MESSAGE_BYTES),
  messageCodec('copy progress', pullResponse, MESSAGE_BYTES),
);

const pushResponse = wireObject({
  isDone: z.boolean(),
  /** A counter that grows while the handover makes progress. */
  sentBytes: omittedByPreviousRelease(field.uint),
});
export type PushResponse = z.infer<typeof pushResponse>;

export const pushRpc = rpc(
  'handover/push',
  messageCodec('handover request', wireObject({ run }), MESSAGE_BYTES),
  messageCodec('handover progress', pushResponse, MESSAGE_BYTES),
);

/** Repeats `check` until it returns true. @throws its error, or the signal's reason. */
export async function pollUntil(
  clock: Clock,
  signal: AbortSignal,
  check: () => Promise<boolean>,
): Promise<void> {
  for (;;) {
    signal.throwIfAborted();
    if (await unlessAborted(signal, check())) return;
    await pause(clock, POLL_MS.interval, signal);
  }
}

interface Run {
  readonly id: string;
  readonly end: AbortController;
  readonly lease: Timer;
  readonly done: Promise<unknown>;
}

/** The receiver's side of one topic. A new run replaces the one with the same key. */
export class LeasedRuns {
  readonly #clock: Clock;
  readonly #runs = new Map<string, Run>();
  #isStopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts `work` unless it is running, and waits for it briefly.
   * @param work its signal aborts when the lease expires, even if it has finished by then.
   * @returns whether it has finished.
   * @throws its error; DRAINING.
   */
  async poll(
    key: string,
    id: string,
    work: (signal: AbortSignal) => Promise<unknown>,
  ): Promise<boolean> {
    if (this.#isStopped) throw new BzzzError('DRAINING', 'this host is shutting down');
    if (this.#runs.get(key)?.id !== id) this.#end(key);
    const end = new AbortController();
    const current = this.#runs.getOrInsertComputed(key, () => ({
      id,
      end,
      lease: new Timer(this.#clock),
      done: work(end.signal),
    }));
    current.lease.set(LEASE_MS, () => this.#end(key));
    const waited = new AbortController();
    return Promise.race([
      current.done.then(() => true),
      pause(this.#clock, POLL_MS.wait, waited.signal).then(() => false),
    ]).finally(() => waited.abort());
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    const running = [...this.#runs.values()].map(({ done }) => done);
    for (const key of this.#runs.keys()) this.#end(key);
    await Promise.allSettled(running);
  }

  #end(key: string): void {
    const ended = this.#runs.get(key);
    this.#runs.delete(key);
    ended?.lease.clear();
    ended?.end.abort(new BzzzError('INTERRUPTED', 'the handover was abandoned'));
  }
}
