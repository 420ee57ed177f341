/**
 * The ordering and retry rules of the client's outbox, which holds writes until a daemon accepts
 * them. Pure.
 *
 * Writes are sent one at a time, in the order in which they were made. Some addresses can be
 * written by only one host. Writes to them form a separate queue per host, so an unreachable host
 * blocks only its own queue. Several programs with different API tokens can share an outbox. A dead
 * letter is a rejected write, which is kept but not retried.
 *
 * Every queued write is a compare-and-swap, so that it cannot replace a version that was written
 * while it waited.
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
import { writerOf } from './addresses.ts';
import { isTransient } from './retry-policy.ts';

export interface QueuedWrite {
  /** Ids sort in the order in which the writes were made. */
  readonly id: string;
  readonly action: 'put' | 'rm';
  readonly address: string;
  /** The idempotency key: 16 bytes in hex. */
  readonly request: string;
  /** The only version that the write may replace. If absent, it is the latest version at `time`. */
  readonly ifVersion?: number;
  /** That version's content hash, or null for a deletion. Two versions can have the same number. */
  readonly ifPin?: string | null | undefined;
  /** Set if `ifVersion` is the version that the client had seen, and not the program's condition. */
  readonly inferred?: true;
  /** The id of an earlier queued write. Its version becomes `ifVersion` when it is delivered. */
  readonly follows?: string;
  /** The write stays queued until it has reached this acknowledgment level. @default quorum */
  readonly ack?: 'local' | 'one' | 'quorum';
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

/** The version that a queued write may replace. */
export type Base = Pick<QueuedWrite, 'ifPin'> & { readonly ifVersion: number };

/** The back-off state of a queue whose first write failed. Times are in ms. */
export interface QueueBackoff {
  readonly until: number;
  readonly delayMs: number;
}

/**
 * Keyed by the only host that accepts the queue's writes, as named in their addresses (`n-…`). The
 * key is `''` for writes that any host accepts.
 */
export type QueueBackoffs = ReadonlyMap<string, QueueBackoff>;

export type OutboxStep =
  | { readonly do: 'send'; readonly write: QueuedWrite }
  | { readonly do: 'wait'; readonly ms: number }
  /** No writes are pending. */
  | { readonly do: 'idle' };

export const OUTBOX_LIMITS = { writes: 10_000, bytes: 64 * 1_048_576 } as const;

const FIRST_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 2_000;

/** Errors that mean too few hosts are online. The outbox treats them as transient too. */
const TOO_FEW_HOSTS: readonly ErrorCode[] = ['NO_QUORUM', 'NO_LEADER'];

export const queueOf = ({ address }: Pick<QueuedWrite, 'address'>): string => writerOf(address);

/**
 * Decides what to do next.
 * @param writes oldest first.
 */
export function nextStep(
  writes: Iterable<QueuedWrite>,
  backoffs: QueueBackoffs,
  now: number,
): OutboxStep {
  const blocked = new Set<string>();
  let waitMs = Number.POSITIVE_INFINITY;
  for (const write of writes) {
    const queue = queueOf(write);
    if (write.refused !== null || blocked.has(queue)) continue;
    const { until = 0 } = backoffs.get(queue) ?? {};
    if (until <= now) return { do: 'send', write };
    blocked.add(queue);
    waitMs = Math.min(waitMs, until - now);
  }
  return blocked.size === 0 ? { do: 'idle' } : { do: 'wait', ms: waitMs };
}

/**
 * Returns the write that continues `write`. One that has no base does not name its predecessor.
 * @param writes oldest first.
 */
export function successorOf(
  { id, address }: QueuedWrite,
  writes: Iterable<QueuedWrite>,
): QueuedWrite | undefined {
  for (const next of writes) {
    if (next.follows === id) return next;
    if (next.ifVersion === undefined && next.address === address && next.id > id) return next;
  }
  return undefined;
}

/** Whether a program has a token that the write was not queued with. */
export const isForeign = (write: QueuedWrite, tokens: readonly string[]): boolean =>
  tokens.some((id) => write.tokens?.includes(id) !== true);

/** Decides whether a failed write is retried or becomes a dead letter. */
export const classifyFailure = (error: BzzzError): 'retry' | 'refused' =>
  isTransient(error) || error.code === 'INTERRUPTED' || TOO_FEW_HOSTS.includes(error.code)
    ? 'retry'
    : 'refused';

/** Returns the back-off state after one more failure. */
export function nextBackoff(previous: QueueBackoff | undefined, now: number): QueueBackoff {
  const delayMs = Math.min(MAX_BACKOFF_MS, (previous?.delayMs ?? FIRST_BACKOFF_MS / 2) * 2);
  return { delayMs, until: now + delayMs };
}
