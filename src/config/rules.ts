/**
 * Cross-checks settings against each other and against the roster (the signed member list), and
 * maps legacy settings onto current ones. A conflict message names both settings and their sources.
 * Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { BzzzError } from '../base/errors.ts';
import type { Role } from '../roster/types.ts';
import type { Config, Effective, SettingKey } from './config.ts';
import { LAYERS, SETTINGS } from './config.ts';
import { daemonMocks } from './mock-backends.ts';
import { formatDuration } from './values.ts';

type Rule = (effective: Effective) => string | undefined;

const rank = (e: Effective, key: SettingKey): number =>
  LAYERS.indexOf(e.origins.get(key)?.layer ?? 'default');

const isSet = (e: Effective, key: SettingKey): boolean => rank(e, key) > 0;

/** Formats a setting, its value and its source: `log.level = debug (env BZZZ_LOG_LEVEL)`. */
function said(e: Effective, key: SettingKey): string {
  const setting = SETTINGS[key];
  const raw = e.config[key];
  const isTime = typeof raw === 'number' && setting.kind.expects.startsWith('a duration');
  return `${setting.yaml} = ${isTime ? formatDuration(raw) : raw} (${e.origins.get(key)?.label})`;
}

const clash = (e: Effective, a: SettingKey, b: SettingKey, why: string): string =>
  `${said(e, a)} contradicts ${said(e, b)}: ${why}`;

type BackendKey = 'dhtBackend' | 'resolverBackend' | 'connectorBackend';
type SwitchKey = 'useRealDht' | 'useDistributedResolver' | 'useRealConnector';
type FallbackKey = 'fallbackOnError' | 'connectorFallback';

/** A legacy on/off switch and its backend setting must agree if they have equal precedence. */
const switchAgainstBackend =
  (flag: SwitchKey, backend: BackendKey): Rule =>
  (e) => {
    if (!isSet(e, flag) || !isSet(e, backend) || rank(e, flag) !== rank(e, backend)) return;
    return e.config[flag] === (e.config[backend] !== 'mock')
      ? undefined
      : clash(e, flag, backend, 'the one asks for the network, the other for the local backend');
  };

const backendAgainstFallback =
  (backend: BackendKey, fallback: FallbackKey): Rule =>
  (e) => {
    if (!isSet(e, backend) || !isSet(e, fallback)) return;
    if (e.config[backend] !== 'hybrid' || e.config[fallback]) return;
    return clash(e, backend, fallback, 'hybrid is real with the fallback');
  };

const heartbeatAgainstTimeout: Rule = (e) =>
  e.config.heartbeatInterval * 2 <= e.config.electionTimeout
    ? undefined
    : clash(e, 'heartbeatInterval', 'electionTimeout', 'at least two heartbeats must fit into it');

const refreshAgainstMaxAge: Rule = (e) => {
  const { keyRefresh, keyMaxAge } = e.config;
  if (keyRefresh === undefined || keyMaxAge === undefined || keyRefresh < keyMaxAge) return;
  return clash(e, 'keyRefresh', 'keyMaxAge', 'keys would stop signing before they are refreshed');
};

const RULES: readonly Rule[] = [
  switchAgainstBackend('useRealDht', 'dhtBackend'),
  switchAgainstBackend('useDistributedResolver', 'resolverBackend'),
  switchAgainstBackend('useRealConnector', 'connectorBackend'),
  backendAgainstFallback('dhtBackend', 'fallbackOnError'),
  backendAgainstFallback('connectorBackend', 'connectorFallback'),
  heartbeatAgainstTimeout,
  refreshAgainstMaxAge,
];

/** Returns one message for each conflict between settings. */
export const contradictions = (effective: Effective): readonly string[] => [
  ...RULES.map((rule) => rule(effective)).filter((text) => text !== undefined),
  ...forbiddenMocks(effective),
];

function forbiddenMocks(e: Effective): readonly string[] {
  if (!e.config.forbidMock) return [];
  return daemonMocks(applyAliases(e)).map((mock) => `${mock}, but ${said(e, 'forbidMock')}`);
}

/**
 * Derives a backend from its legacy settings, where these have higher precedence than the backend
 * setting itself.
 *
 * | Legacy setting | Resulting backend |
 * | --- | --- |
 * | `dht.enabled: false` | `mock` |
 * | `dht.enabled: true` | `hybrid` if the fallback is on, otherwise `real` |
 * | only the fallback, off | `real` instead of `hybrid` |
 * | `resolver.distributed` | `hybrid` if true, otherwise `mock` |
 *
 * `real` becomes `hybrid` if the fallback was turned on with at least the same precedence.
 */
export function applyAliases(effective: Effective): Effective {
  return withFallback(
    withFallback(ofResolver(ofDht(effective)), 'dhtBackend', 'fallbackOnError'),
    'connectorBackend',
    'connectorFallback',
  );
}

function ofDht(effective: Effective): Effective {
  const { config } = effective;
  const alias = config.useRealDht;
  const over = (key: SettingKey): boolean => rank(effective, key) > rank(effective, 'dhtBackend');
  if (alias !== undefined && over('useRealDht')) {
    const network: Backend = config.fallbackOnError ? 'hybrid' : 'real';
    return withBackend(effective, 'dhtBackend', alias ? network : 'mock', 'useRealDht');
  }
  const isBare = !config.fallbackOnError && config.dhtBackend === 'hybrid';
  if (!isBare || !over('fallbackOnError')) return effective;
  return withBackend(effective, 'dhtBackend', 'real', 'fallbackOnError');
}

function ofResolver(effective: Effective): Effective {
  const by = 'useDistributedResolver';
  if (rank(effective, by) <= rank(effective, 'resolverBackend')) return effective;
  return withBackend(effective, 'resolverBackend', effective.config[by] ? 'hybrid' : 'mock', by);
}

function withFallback(e: Effective, backend: BackendKey, fallback: FallbackKey): Effective {
  const isOn = isSet(e, fallback) && e.config[fallback] && rank(e, fallback) >= rank(e, backend);
  if (!isOn || e.config[backend] !== 'real') return e;
  return withBackend(e, backend, 'hybrid', fallback);
}

function withBackend(e: Effective, key: BackendKey, to: Backend, by: SettingKey): Effective {
  const origin = e.origins.get(by);
  return {
    config: { ...e.config, [key]: to },
    origins: origin === undefined ? e.origins : new Map(e.origins).set(key, origin),
  };
}

/** What the roster records about this node. */
export interface RosterFacts {
  readonly clusterName: string;
  /** undefined until the node is admitted. */
  readonly role: Role | undefined;
}

/** @throws BAD_CONFIG when the cluster name or the party role disagrees with the roster. */
export function checkAgainstRoster(effective: Effective, roster: RosterFacts): void {
  const facts: readonly (readonly [
    keyof Config & ('cluster' | 'partyRole'),
    string | undefined,
  ])[] = [
    ['cluster', roster.clusterName],
    ['partyRole', roster.role],
  ];
  for (const [key, fact] of facts) {
    const wanted = effective.config[key];
    if (wanted !== undefined && fact !== undefined && wanted !== fact) {
      throw new BzzzError('BAD_CONFIG', `${said(effective, key)} does not fit this host`, {
        why: `it joined with ${SETTINGS[key].yaml} = ${fact}, which stays`,
        hint: 'remove the setting',
        details: { key: SETTINGS[key].yaml, configured: wanted, roster: fact },
      });
    }
  }
}
