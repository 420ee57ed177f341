/**
 * Transport helpers for the job service: requests that loop back when this node is the target,
 * requests that end with an abort signal, and the check that a request comes from the current
 * leader.
 * @module
 */

import type { PeerId, Term } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { BzzzError, type ErrorCode } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock, DirectHandler } from '../../base/ports.ts';
import type { JobDeps } from './ports.ts';

/** Sends a request to a member, or to this node itself. */
export type Call = (to: PeerId, topic: Topic, body: Uint8Array) => Promise<Uint8Array>;

/**
 * Routes requests to peers over the network, and requests to this node straight to its handlers.
 */
export class JobCalls {
  readonly #deps: Pick<JobDeps, 'self' | 'direct'>;
  readonly #handlers = new Map<string, DirectHandler>();

  constructor(deps: Pick<JobDeps, 'self' | 'direct'>) {
    this.#deps = deps;
  }

  /** Sets the only handler of a topic. */
  handle(topic: Topic, handler: (from: PeerId, body: Uint8Array) => Promise<Uint8Array>): void {
    this.#handlers.set(topic, handler);
    this.#deps.direct.handle(topic, handler);
  }

  /** @throws PEER_UNREACHABLE, TIMEOUT, or what the handler threw. */
  readonly call: Call = async (to, topic, body) => {
    if (to !== this.#deps.self) return this.#deps.direct.request(to, topic, body);
    const response = await this.#handlers.get(topic)?.(to, body);
    if (response === undefined) throw new BzzzError('INTERNAL', `no handler for ${topic}`);
    return response;
  };
}

/** Wraps `call` so that pending calls reject with `reason` as soon as `signal` aborts. */
export const callsUntil =
  (signal: AbortSignal, call: Call, reason: ErrorCode = 'LEADERSHIP_LOST'): Call =>
  (to, topic, body) =>
    new Promise((resolve, reject) => {
      const end = (): void =>
        reject(new BzzzError(reason, `${topic}: nobody waits for the answer`));
      signal.addEventListener('abort', end, { once: true });
      if (signal.aborted) end();
      call(to, topic, body)
        .then(resolve, reject)
        .finally(() => signal.removeEventListener('abort', end));
    });

/**
 * Checks that a request comes from the current leader, and fences off lower terms from then on.
 * @throws NOT_A_VOTER if the sender is not a voter; NOT_LEADER if another node leads in that term;
 * STALE_TERM.
 */
export async function admitLeader(
  deps: Pick<JobDeps, 'voters' | 'leader' | 'fence'>,
  from: PeerId,
  term: Term,
): Promise<void> {
  if (!deps.voters().includes(from)) throw new BzzzError('NOT_A_VOTER', `${from} is no voter`);
  const known = deps.leader();
  if (known?.term === term && known.peerId !== from) {
    throw new BzzzError('NOT_LEADER', `${known.peerId} leads in term ${term}, not ${from}`);
  }
  await deps.fence(from, term);
}

/** Runs asynchronous tasks one after the other. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work, work);
    // A failure is reported to its caller, and must not stop the next task.
    this.#last = result.catch(() => undefined);
    return result;
  }
}

/** A sleep that other code can interrupt. */
export class WakeableTimer {
  readonly #clock: Clock;
  #woken = false;
  #wake: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Ends the current sleep. If there is none, the next `sleep` returns immediately. */
  ring(): void {
    this.#woken = true;
    this.#wake?.();
  }

  async sleep(ms: number, signal: AbortSignal): Promise<void> {
    if (!this.#woken && !signal.aborted) {
      const early = new AbortController();
      this.#wake = () => early.abort();
      signal.addEventListener('abort', this.#wake, { once: true });
      await pause(this.#clock, ms, early.signal);
      signal.removeEventListener('abort', this.#wake);
      this.#wake = undefined;
    }
    this.#woken = false;
  }
}
