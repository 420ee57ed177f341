/**
 * Definitions of the settings for sessions (runs of a threshold protocol) and leader election.
 * Pure.
 * @module
 */
import { LIMITS } from '../base/limits.ts';
import { DEFAULT_WEIGHTS, type Weights } from '../election/machine/weights.ts';
import { POLICIES, type PolicyMode } from '../mpc/types.ts';
import { ROLES } from '../roster/types.ts';
import { D, defineSetting, H, M, optional, S } from './setting.ts';
import * as is from './values.ts';
import { formatWeights, weights } from './weights.ts';

export const CLUSTER = {
  partyRole: defineSetting(
    'sessions.party_role',
    'BZZZ_PARTY_ROLE',
    optional(is.oneOf(ROLES)),
    undefined,
    'role of this node; must agree with the roster',
    { defaultText: 'as in the roster' },
  ),
  sessionTimeout: defineSetting(
    'sessions.timeout',
    'BZZZ_SESSION_TIMEOUT',
    is.duration(100, LIMITS.sessionTtlMs),
    60 * S,
    'life of a session',
    { defaultText: '60s', live: true, shared: true },
  ),
  delegateTtl: defineSetting(
    'sessions.delegate_ttl',
    'BZZZ_DELEGATE_TTL',
    is.duration(S, 15 * M),
    15 * M,
    'longest life of a delegated share in memory',
    { defaultText: '15m' },
  ),
  keyRefresh: defineSetting(
    'sessions.key_refresh',
    'BZZZ_KEY_REFRESH',
    optional(is.duration(S, 10 * 365 * 24 * H)),
    undefined,
    'the leader has keys refreshed whose shares are older than this',
    { defaultText: 'off', live: true, shared: true },
  ),
  keyMaxAge: defineSetting(
    'sessions.key_max_age',
    'BZZZ_KEY_MAX_AGE',
    optional(is.duration(S, 10 * 365 * 24 * H)),
    undefined,
    'this host refuses to sign with keys whose shares are older than this',
    { defaultText: 'off', live: true, shared: true },
  ),
  signPolicy: defineSetting<PolicyMode>(
    'sessions.sign_policy',
    'BZZZ_SIGN_POLICY',
    is.oneOf(POLICIES),
    'auto',
    'policy of a new key that names none: auto, or approve by an operator on each node',
    { live: true, shared: true },
  ),
  policyProgram: defineSetting(
    'sessions.policy_program',
    'BZZZ_POLICY_PROGRAM',
    optional(is.absolutePath),
    undefined,
    'program that judges every signing request: JSON on stdin, exit code 0 is yes',
  ),

  electionEnabled: defineSetting(
    'election.enabled',
    'BZZZ_ELECTION_ENABLED',
    is.bool,
    true,
    'take part in electing a leader',
    { shared: true },
  ),
  heartbeatInterval: defineSetting(
    'election.heartbeat_interval',
    'BZZZ_HEARTBEAT_INTERVAL',
    is.duration(10, M),
    100,
    'how often a leader is heard',
    { defaultText: '100ms', shared: true },
  ),
  electionTimeout: defineSetting(
    'election.timeout',
    'BZZZ_ELECTION_TIMEOUT',
    is.duration(50, 10 * M),
    S,
    'silence of the leader that starts an election',
    { defaultText: '1s', shared: true },
  ),
  minTerm: defineSetting(
    'election.min_term',
    'BZZZ_MIN_TERM',
    is.duration(0, D),
    30 * S,
    'shortest term before a voluntary transfer',
    { defaultText: '30s', shared: true },
  ),
  electionWeights: defineSetting<Weights>(
    'election.weights',
    'BZZZ_ELECTION_WEIGHTS',
    weights,
    DEFAULT_WEIGHTS,
    'what makes a voter stand early: all five parts, 1 together',
    { defaultText: formatWeights(DEFAULT_WEIGHTS), shared: true },
  ),
  autoPromote: defineSetting(
    'election.auto_promote',
    'BZZZ_AUTO_PROMOTE',
    is.bool,
    true,
    'while this node leads, make members voters: 3, then 5',
    { live: true, shared: true },
  ),
} as const;
