/**
 * The settings `sessions.*`, which the party service reads from `options.settings.current`.
 * @module
 */
import { LIMITS } from '../base/limits.ts';
import { defineSetting, H, M, optional, S, type ValuesOf } from '../base/setting.ts';
import * as is from '../base/setting-values.ts';
import { isPeerId } from '../roster/reference.ts';
import { ROLES } from '../roster/types.ts';

export const PARTY_SETTINGS = {
  partyRole: defineSetting(
    'sessions.party_role',
    'BZZZ_PARTY_ROLE',
    optional(is.oneOf(ROLES)),
    undefined,
    'Role of this host, which must match the roster, or auto to accept any role',
    { defaultWord: 'auto' },
  ),
  sessionTimeout: defineSetting(
    'sessions.timeout',
    'BZZZ_SESSION_TIMEOUT',
    is.duration(100, LIMITS.sessionTtlMs),
    60 * S,
    'Time until a session expires',
    { defaultText: '60s', live: true, shared: true },
  ),
  delegateTtl: defineSetting(
    'sessions.delegate_ttl',
    'BZZZ_DELEGATE_TTL',
    is.duration(S, 15 * M),
    15 * M,
    'Maximum time that a delegate keeps a key share in memory',
    { defaultText: '15m' },
  ),
  keyRefresh: defineSetting(
    'sessions.key_refresh',
    'BZZZ_KEY_REFRESH',
    is.autoOrOff(is.duration(S, 10 * 365 * 24 * H)),
    'auto',
    'Age at which the leader rotates key shares, off, or auto for 30d if it has ' +
      'a recovery list and otherwise off. If a holder is offline, the leader retries after a ' +
      'quarter of this interval',
    { live: true, shared: true },
  ),
  keyMaxAge: defineSetting(
    'sessions.key_max_age',
    'BZZZ_KEY_MAX_AGE',
    optional(is.duration(S, 10 * 365 * 24 * H)),
    undefined,
    'Maximum age of the key shares that this host will sign with',
    { defaultWord: 'off', live: true, shared: true },
  ),
  trustedFormerHosts: defineSetting(
    'sessions.trusted_former_hosts',
    'BZZZ_TRUSTED_FORMER_HOSTS',
    is.listOf(is.stringType('a full peer ID', isPeerId), LIMITS.rosterMembers),
    [],
    'Peer IDs of your own hosts that left before the cluster was hardened, so that the keys that they helped to create count as genuine',
    { live: true },
  ),
  policyProgram: defineSetting(
    'sessions.policy_program',
    'BZZZ_POLICY_PROGRAM',
    optional(is.absolutePath),
    undefined,
    'Program that checks each signing request (reads JSON on stdin, exits with 0 to allow)',
    { defaultWord: 'off' },
  ),
} as const;

export type PartySettings = ValuesOf<typeof PARTY_SETTINGS>;
