/**
 * Describes the election's health for `bzzz status`, `bzzz health` and the log, with the most
 * likely cause of a problem and its remedy.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { counted } from '../base/counted.ts';
import { run, sentenceOf, type Warning, warning } from '../base/warning.ts';
import { majority } from '../roster/entry.ts';
import type { Leadership } from './machine/types.ts';

export interface ElectionHealth {
  readonly status: 'healthy' | 'degraded' | 'failed';
  readonly reason?: string;
}

/** An error that has stopped the election on this node. */
export interface Stoppage {
  readonly why: string;
  /** Whether it was a failed write, after which the election resumes without a restart. */
  readonly resumes: boolean;
}

export interface HealthFacts {
  readonly leadership: Leadership | undefined;
  /** Time without a leader in ms. */
  readonly lostMs: number;
  readonly voters: readonly PeerId[];
  /** The other voters that are not connected. */
  readonly missing: readonly PeerId[];
  readonly crash: Stoppage | undefined;
  /** Number of consecutive campaigns by this node that produced no leader. */
  readonly failedElections: number;
  /** See {@link failureCause}. */
  readonly failureCause: string;
}

/** Fewer consecutive failures than this are normal, because votes may be split. */
const REPORTED_FAILURES = 3;

const stoppedText = ({ why }: Stoppage): string => `stopped after an error (${why})`;

const stoppedRemedy = ({ resumes }: Stoppage): string =>
  resumes ? 'it resumes automatically once the data directory is writable' : 'restart the daemon';

export const stoppedWarning = (crash: Stoppage): Warning =>
  warning(
    'election-stopped',
    `leader election on this host ${stoppedText(crash)}`,
    stoppedRemedy(crash),
  );

/** The election is healthy while there is a leader. */
export function electionHealth(facts: HealthFacts): ElectionHealth {
  const { leadership, lostMs, voters, missing, crash, failedElections } = facts;
  if (crash !== undefined) {
    return { status: 'failed', reason: `${stoppedText(crash)}; ${stoppedRemedy(crash)}` };
  }
  if (leadership !== undefined) return { status: 'healthy' };
  const noLeader = `no leader for ${Math.floor(lostMs / 1_000)} s`;
  const have = voters.length - missing.length;
  const need = majority(voters.length);
  const quorum =
    have < need
      ? `; only ${have} of the ${need} voters required for a quorum ${have === 1 ? 'is' : 'are'} connected`
      : '';
  const failed =
    failedElections < REPORTED_FAILURES
      ? ''
      : `; ${counted(failedElections, 'election')} failed because ${facts.failureCause}`;
  return { status: 'degraded', reason: noLeader + (quorum || failed) };
}

/** The observations from which the cause of failed elections is inferred. */
export interface FailureFacts {
  readonly voters: readonly PeerId[];
  readonly missing: readonly PeerId[];
  /** Returns the last measured round-trip time in ms, or null if unknown. */
  readonly rttOf: (voter: PeerId) => number | null;
  readonly timeoutMs: number;
  /** Voters that are in a much higher term and cannot prove that a leader was elected in it. */
  readonly unproven: readonly PeerId[];
}

/** Returns the most likely cause of a failed election, with a remedy if there is one. */
export function failureCause({
  voters,
  missing,
  rttOf,
  timeoutMs,
  unproven,
}: FailureFacts): string {
  const unreachable = missing.length === 0 ? '' : `this host cannot reach ${missing.join(', ')}`;
  if (voters.length - missing.length < majority(voters.length)) return unreachable;
  const [firstUnproven] = unproven;
  if (firstUnproven !== undefined) return sentenceOf(unprovenTermWarning(firstUnproven));
  const slow = voters
    .map((voter) => ({ voter, ms: Math.round(rttOf(voter) ?? 0) }))
    .sort((a, b) => b.ms - a.ms)[0];
  if (slow !== undefined && slow.ms > timeoutMs / 4) {
    const latency = `the round-trip time to ${slow.voter} is ${slow.ms} ms`;
    return `${latency}, so set BZZZ_ELECTION_TIMEOUT above ${timeoutMs} ms on every host`;
  }
  return unreachable === '' ? 'the votes were split or arrived too late' : unreachable;
}

/** Returns the warning for a voter that follows no leader because its term is too high. */
export function unprovenTermWarning(voter: PeerId): Warning {
  const what = `${voter} reports an invalid election term, possibly because of disk corruption`;
  return warning('election-term', what, run(`bzzz roster demote ${voter}`));
}

/** Returns warnings about a voter count that tolerates failures poorly. */
export function voterWarnings(voters: number): readonly Warning[] {
  if (voters === 1) {
    return [
      warning(
        'voters',
        'the cluster has only 1 voter, so hosts cannot be added or removed while it is offline',
        'add or promote two more hosts',
      ),
    ];
  }
  if (voters === 2) {
    return [
      warning(
        'voters',
        'the cluster has only 2 voters, so hosts cannot be added or removed while either is offline',
        'add or promote a third host',
      ),
    ];
  }
  if (voters === 4) {
    return [
      warning(
        'voters',
        '4 voters tolerate no more failures than 3',
        'add a fifth host or demote a voter',
      ),
    ];
  }
  return [];
}
