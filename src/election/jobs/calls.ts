/**
 * Helpers of the job service: calls to other nodes and to this node itself, the check that a
 * message comes from the current leader, a queue for asynchronous work, and a timer that can be
 * woken.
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

/** Registers handlers, and calls them directly for requests to this node itself. */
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
    const answer = await this.#handlers.get(topic)?.(to, body);
    if (answer === undefined) throw new BzzzError('INTERNAL', `no handler for ${topic}`);
    return answer;
  };
}

/** Wraps `call`: its calls reject with `reason` as soon as the signal aborts. */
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
 * Checks that a message comes from the current leader. From then on, lower terms are refused.
 * @throws NOT_A_VOTER: only voters lead. NOT_LEADER: another leads in that term. STALE_TERM.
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

/** A sleep that another part of the program can end early. */
export class WakeableTimer {
  readonly #clock: Clock;
  #woken = false;
  #wake: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Ends the current sleep. Without one, the next `sleep` returns at once. */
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
