/**
 * Writes that wait for a daemon: what is sent next, and what an answer means for the rest. Pure.
 *
 * They go out one at a time, in the order in which they were made. A write at an address of one
 * host waits for that host, and holds up only what is written there as well.
 *
 * | answer | then |
 * | --- | --- |
 * | done | the next |
 * | an error that passes | the same again, after 250 ms to 2 s |
 * | `UNAUTHORISED`, if it was queued with another token | it is left for another program |
 * | another error | it becomes a dead letter, and the next is sent |
 * @module
 */
import type { BzzzError, ErrorCode, ErrorShape } from '../base/errors.ts';
import { writerOf } from './places.ts';
import { isPassing } from './repeating.ts';

export interface QueuedWrite {
  /** In the order of the writes. */
  readonly id: string;
  readonly action: 'put' | 'rm';
  readonly address: string;
  /** 16 bytes in hex, by which it stays one write however often it is sent. */
  readonly request: string;
  readonly ifVersion?: number;
  /** Of the content, in bytes. */
  readonly size: number;
  /** ISO 8601. */
  readonly time: string;
  /** Ids of the hosts that it is meant for. Any of them will do. */
  readonly hosts: readonly string[];
  /** Ids of the tokens of the program that queued it. Absent if there were none. */
  readonly tokens?: readonly string[];
  /** Why it is a dead letter; null while it waits. */
  readonly refused: ErrorShape | null;
}

/** A queue whose first write was not taken. Times in ms. */
export interface Hold {
  readonly until: number;
  readonly pauseMs: number;
}

/** By the agent of the host that is waited for; `''` if any will do. */
export type Holds = ReadonlyMap<string, Hold>;

export type OutboxStep =
  | { readonly do: 'send'; readonly write: QueuedWrite }
  | { readonly do: 'wait'; readonly ms: number }
  /** Nothing is left. */
  | { readonly do: 'rest' };

export const OUTBOX_LIMITS = { writes: 10_000, bytes: 64 * 1_048_576 } as const;

const FIRST_PAUSE_MS = 250;
const LONGEST_PAUSE_MS = 2_000;

/** Beside those that pass anyway: too few hosts are there. */
const TOO_FEW: readonly ErrorCode[] = ['NO_QUORUM', 'NO_LEADER'];

export const queueOf = ({ address }: Pick<QueuedWrite, 'address'>): string => writerOf(address);

/** @param writes oldest first. */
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

/** Whether a program with these tokens may send a write with a token that did not queue it. */
export const isForeign = (write: QueuedWrite, tokens: readonly string[]): boolean =>
  tokens.some((id) => write.tokens?.includes(id) !== true);

/** What becomes of a write that got an error. */
export const fateOf = (error: BzzzError): 'again' | 'refused' =>
  isPassing(error) || error.code === 'INTERRUPTED' || TOO_FEW.includes(error.code)
    ? 'again'
    : 'refused';

/** The hold after one more failure. */
export function heldOn(hold: Hold | undefined, now: number): Hold {
  const pauseMs = Math.min(LONGEST_PAUSE_MS, (hold?.pauseMs ?? FIRST_PAUSE_MS / 2) * 2);
  return { pauseMs, until: now + pauseMs };
}
