/**
 * The leader lease (Gray and Cheriton 1989; Ongaro 2014, §6.4.1), for work outside the daemon. It
 * counts from the moment at which the leader sent the latest heartbeat that a majority of the voters
 * acknowledged. One of them must vote for any successor, and acknowledges no heartbeat of the old
 * term after that. Every lease of an earlier term therefore ends at most one lease duration after
 * the current leader was elected.
 *
 * The voters do not wait for a lease to expire before they elect a successor. The holder of the new
 * lease must wait instead (supervisor.ts).
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { majority } from '../roster/entry.ts';
import type { Leader } from './machine/types.ts';

/** The duration of a lease in election timeouts. Two outlast a stall of one timeout. */
export const LEASE_TIMEOUTS = 2;

/** Its times are relative, because the holder has its own monotonic clock. */
export interface Lease {
  readonly term: number;
  /** The time since the election, in ms. */
  readonly ageMs: number;
  /** 0 if no majority has acknowledged a recent heartbeat. */
  readonly remainingMs: number;
}

interface LeaseContext {
  readonly self: PeerId;
  readonly voters: readonly PeerId[];
  readonly now: number;
  readonly durationMs: number;
}

export function leaseOf(state: Leader, { self, voters, now, durationMs }: LeaseContext): Lease {
  const acknowledgedAt = (voter: PeerId): number => {
    if (voter === self) return now;
    const ack = state.acks.get(voter);
    // Round 0 stands for a vote or a promotion, whose time is not that of a heartbeat.
    return ack === undefined || ack.round === 0 ? now - durationMs : ack.sentAt;
  };
  const newestFirst = voters.map(acknowledgedAt).sort((a, b) => b - a);
  const from = newestFirst[majority(voters.length) - 1] ?? now - durationMs;
  return {
    term: state.hard.term,
    ageMs: Math.floor(now - state.electedAt),
    remainingMs: Math.max(0, Math.floor(from - now + durationMs)),
  };
}
