/**
 * Concurrency limits for the requests and event streams of each API token. Requests above the limit
 * wait in a bounded queue, so that a short burst succeeds. Streams above the limit are refused at
 * once, because a running stream rarely ends soon.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { callerText } from '../scope.ts';

const LIMITS = {
  request: { running: 64, waiting: 1_024 },
  stream: { running: 16, waiting: 0 },
} as const;
/** The longest wait in the queue. It is shorter than the client library's failover timeout. */
export const QUEUE_MS = 3_000;

export type RequestKind = keyof typeof LIMITS;

interface Slots {
  running: number;
  /** The functions that start the waiting requests, oldest first. */
  readonly waiting: Set<() => void>;
}

export class RequestSlots {
  readonly #clock: Clock;
  /** Keyed by request kind and token. */
  readonly #slots = new Map<string, Slots>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Takes a slot, and waits for one if necessary.
   * @returns the function that releases it.
   * @throws BUSY if none became free in time.
   */
  async take(token: string, kind: RequestKind): Promise<() => void> {
    const key = `${kind} ${token}`;
    const slots = this.#slots.get(key) ?? { running: 0, waiting: new Set() };
    this.#slots.set(key, slots);
    const { running, waiting } = LIMITS[kind];
    if (slots.running < running) slots.running++;
    else if (slots.waiting.size >= waiting || !(await this.#wait(slots))) {
      throw new BzzzError(
        'BUSY',
        `${callerText(token)} has reached the limit of ${running} concurrent ${kind}s`,
        {
          hint: 'wait for some to finish, or use a separate token or user for each client',
        },
      );
    }
    return () => {
      const [next] = slots.waiting;
      if (next !== undefined) next();
      else if (--slots.running === 0) this.#slots.delete(key);
    };
  }

  /** @returns true if a finished request handed over its slot, or false on timeout. */
  #wait({ waiting }: Slots): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasSlot: boolean): void => {
        waiting.delete(start);
        cancel();
        resolve(hasSlot);
      };
      const start = (): void => end(true);
      const cancel = this.#clock.after(QUEUE_MS, () => end(false));
      waiting.add(start);
    });
  }
}
