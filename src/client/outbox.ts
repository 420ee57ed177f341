/**
 * The ordering and retry rules of the client's outbox, which holds writes until a daemon accepts
 * them. Pure.
 *
 * Writes are sent one at a time, in the order in which they were made. Some addresses can be
 * written by only one host. Writes to them form a separate queue per host, so an unreachable host
 * blocks only its own queue.
 *
 * | response                                          | what happens to the write             |
 * | ------------------------------------------------- | ------------------------------------- |
 * | success                                           | it is removed                         |
 * | a transient error                                 | it is retried after 250 ms to 2 s     |
 * | `UNAUTHORISED`, and another token queued it       | it is left for another program        |
 * | any other error                                   | it becomes a dead letter              |
 * @module
 */
import type { BzzzError, ErrorCode, ErrorShape } from '../base/errors.ts';
import { writerOf } from './places.ts';
import { isPassing } from './repeating.ts';

export interface QueuedWrite {
  /** Ids sort in the order in which the writes were made. */
  readonly id: string;
  readonly action: 'put' | 'rm';
  readonly address: string;
  /** The idempotency key: 16 bytes in hex. */
  readonly request: string;
  readonly ifVersion?: number;
  /** The size of the content in bytes. */
  readonly size: number;
  /** When the write was queued, in ISO 8601. */
  readonly time: string;
  /** The ids of the hosts that may receive the write. Any one of them is enough. */
  readonly hosts: readonly string[];
  /** The token ids of the program that queued the write. Absent if it had none. */
  readonly tokens?: readonly string[];
  /** The error that made the write a dead letter, or null while it is pending. */
  readonly refused: ErrorShape | null;
}

/** The back-off state of a queue whose first write failed. Times are in ms. */
export interface Hold {
  readonly until: number;
  readonly pauseMs: number;
}

/** Keyed by the agent name of the queue's host, or by `''` for writes that any host accepts. */
export type Holds = ReadonlyMap<string, Hold>;

export type OutboxStep =
  | { readonly do: 'send'; readonly write: QueuedWrite }
  | { readonly do: 'wait'; readonly ms: number }
  /** No writes are pending. */
  | { readonly do: 'rest' };

export const OUTBOX_LIMITS = { writes: 10_000, bytes: 64 * 1_048_576 } as const;

const FIRST_PAUSE_MS = 250;
const LONGEST_PAUSE_MS = 2_000;

/** Errors that mean too few hosts are online. The outbox treats them as transient too. */
const TOO_FEW: readonly ErrorCode[] = ['NO_QUORUM', 'NO_LEADER'];

export const queueOf = ({ address }: Pick<QueuedWrite, 'address'>): string => writerOf(address);

/**
 * Decides what to do next.
 * @param writes oldest first.
 */
export function nextStep(writes: Iterable<QueuedWrite>, holds: Holds, now: number): OutboxStep {
  const held = new Set<string>();
  let waitMs = Number.POSITIVE_INFINITY;
  for (const write of writes) {
    const queue = queueOf(write);
    if (write.refused !== null || held.has(queue)) continue;
    const { until = 0 } = holds.get(queue) ?? {};
    if (until <= now) return { do: 'send', write };
    held.add(queue);
    waitMs = Math.min(waitMs, until - now);
  }
  return held.size === 0 ? { do: 'rest' } : { do: 'wait', ms: waitMs };
}

/** Whether a program with these tokens could send the write with a token that did not queue it. */
export const isForeign = (write: QueuedWrite, tokens: readonly string[]): boolean =>
  tokens.some((id) => write.tokens?.includes(id) !== true);

/** Decides whether a failed write is retried or becomes a dead letter. */
export const fateOf = (error: BzzzError): 'again' | 'refused' =>
  isPassing(error) || error.code === 'INTERRUPTED' || TOO_FEW.includes(error.code)
    ? 'again'
    : 'refused';

/** Returns the back-off state after one more failure. */
export function heldOn(hold: Hold | undefined, now: number): Hold {
  const pauseMs = Math.min(LONGEST_PAUSE_MS, (hold?.pauseMs ?? FIRST_PAUSE_MS / 2) * 2);
  return { pauseMs, until: now + pauseMs };
}
