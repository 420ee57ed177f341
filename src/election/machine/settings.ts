/**
 * The settings of the election machine, and the timing parameters that follow from them.
 * @module
 */
import { D, defaultsOf, defineSetting, M, S, type ValuesOf } from '../../base/setting.ts';
import * as is from '../../base/setting-values.ts';

export const TIMING_SETTINGS = {
  heartbeatInterval: defineSetting(
    'election.heartbeat_interval',
    'BZZZ_HEARTBEAT_INTERVAL',
    is.duration(10, M),
    100,
    'Interval between leader heartbeats. auto is 100ms, and slower while the cluster is idle',
    { defaultWord: 'auto', shared: true },
  ),
  electionTimeout: defineSetting(
    'election.timeout',
    'BZZZ_ELECTION_TIMEOUT',
    is.duration(50, 10 * M),
    S,
    'Time without a leader heartbeat before an election starts. auto is 1s, and longer under overload or while the cluster is idle',
    { defaultWord: 'auto', shared: true },
  ),
  minTerm: defineSetting(
    'election.min_term',
    'BZZZ_MIN_TERM',
    is.duration(0, D),
    30 * S,
    'Minimum length of a term before the leader transfers leadership voluntarily',
    { defaultText: '30s', shared: true },
  ),
} as const;

export interface Timing {
  readonly heartbeatMs: number;
  /**
   * The election timeout. A leader also steps down after this long without hearing from a majority.
   */
  readonly timeoutMs: number;
  /** Delay between the campaigns of two voters of adjacent rank. */
  readonly staggerMs: number;
  /** Base delay before a retry after a refused pre-vote or a split vote. */
  readonly retryMs: number;
  /** Minimum time in office before a leader transfers leadership voluntarily. */
  readonly minTermMs: number;
}

/**
 * Voters campaign in the order of their scores, each this long after the previous one. It is also
 * the delay before a refused pre-vote is retried. One vote takes about this long on a busy LAN.
 */
const STAGGER_MS = 20;

export const timingOf = (settings: ValuesOf<typeof TIMING_SETTINGS>): Timing => ({
  heartbeatMs: settings.heartbeatInterval,
  timeoutMs: settings.electionTimeout,
  minTermMs: settings.minTerm,
  staggerMs: STAGGER_MS,
  retryMs: STAGGER_MS,
});

export const DEFAULT_TIMING = timingOf(defaultsOf(TIMING_SETTINGS));
