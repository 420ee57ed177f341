/**
 * Cross-checks settings against each other and against the roster (the signed member list), and
 * derives the backends from the on/off switches. A conflict message names both settings and their sources.
 * Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { BzzzError } from '../base/errors.ts';
import type { Role } from '../roster/types.ts';
import type { Config, EffectiveConfig, SettingKey } from './config.ts';
import { isGiven, LAYERS, SETTINGS } from './config.ts';
import { daemonMocks } from './mock-backends.ts';
import { formatDuration } from './values.ts';

type Rule = (effective: EffectiveConfig) => string | undefined;

const rank = (e: EffectiveConfig, key: SettingKey): number =>
  isGiven(e, key) ? LAYERS.indexOf(e.origins.get(key)?.layer ?? 'default') : 0;

/** Formats a setting, its value and its source: `log.level = debug (env BZZZ_LOG_LEVEL)`. */
function describeSetting(e: EffectiveConfig, key: SettingKey): string {
  const setting = SETTINGS[key];
  const raw = e.config[key];
  const isDuration = typeof raw === 'number' && setting.type.expects.includes('a duration');
  return `${setting.yaml} = ${isDuration ? formatDuration(raw) : raw} (${e.origins.get(key)?.label})`;
}

const conflict = (e: EffectiveConfig, a: SettingKey, b: SettingKey, why: string): string =>
  `${describeSetting(e, a)} conflicts with ${describeSetting(e, b)}: ${why}`;

type BackendKey = 'dhtBackend' | 'resolverBackend' | 'connectorBackend';
type SwitchKey = 'useRealDht' | 'useDistributedResolver' | 'useRealConnector';
type FallbackKey = 'fallbackOnError' | 'connectorFallback';

/**
 * An on/off switch and the component's backend setting must agree if both come from the
 * same layer (flags, environment or file).
 */
const switchMatchesBackend =
  (flag: SwitchKey, backend: BackendKey): Rule =>
  (e) => {
    if (!isGiven(e, flag) || !isGiven(e, backend) || rank(e, flag) !== rank(e, backend)) return;
    return e.config[flag] === (e.config[backend] !== 'mock')
      ? undefined
      : conflict(
          e,
          flag,
          backend,
          'one setting selects the network and the other selects the local backend',
        );
  };

const backendMatchesFallback =
  (backend: BackendKey, fallback: FallbackKey): Rule =>
  (e) => {
    if (!isGiven(e, backend) || !isGiven(e, fallback)) return;
    if (e.config[backend] !== 'hybrid' || e.config[fallback]) return;
    return conflict(e, backend, fallback, 'the hybrid backend requires the fallback to be enabled');
  };

const heartbeatFitsTimeout: Rule = (e) =>
  e.config.heartbeatInterval * 2 <= e.config.electionTimeout
    ? undefined
    : conflict(
        e,
        'heartbeatInterval',
        'electionTimeout',
        'the election timeout must be at least twice the heartbeat interval',
      );

const refreshPrecedesMaxAge: Rule = (e) => {
  const { keyRefresh, keyMaxAge } = e.config;
  if (typeof keyRefresh !== 'number' || keyMaxAge === undefined || keyRefresh < keyMaxAge) return;
  return conflict(
    e,
    'keyRefresh',
    'keyMaxAge',
    'keys would stop signing before they are refreshed',
  );
};

const RULES: readonly Rule[] = [
  switchMatchesBackend('useRealDht', 'dhtBackend'),
  switchMatchesBackend('useDistributedResolver', 'resolverBackend'),
  switchMatchesBackend('useRealConnector', 'connectorBackend'),
  backendMatchesFallback('dhtBackend', 'fallbackOnError'),
  backendMatchesFallback('connectorBackend', 'connectorFallback'),
  heartbeatFitsTimeout,
  refreshPrecedesMaxAge,
];

/** Returns one message for each conflict between settings. */
export const contradictions = (effective: EffectiveConfig): readonly string[] => [
  ...RULES.map((rule) => rule(effective)).filter((text) => text !== undefined),
  ...forbiddenMocks(effective),
];

function forbiddenMocks(e: EffectiveConfig): readonly string[] {
  if (!e.config.forbidMock) return [];
  return daemonMocks(applyAliases(e)).map(
    (mock) => `${mock}, but ${describeSetting(e, 'forbidMock')}`,
  );
}

/**
 * Derives a component's backend (`mock` is local, `real` uses the network, and `hybrid` falls back
 * from the network to local) from the on/off switches. A switch applies only if its source has
 * higher precedence than that of the backend setting.
 *
 * | Switch | Resulting backend |
 * | --- | --- |
 * | `dht.enabled: false` | `mock` |
 * | `dht.enabled: true` | `hybrid` if the fallback is on, otherwise `real` |
 * | only the fallback, off | `real` instead of `hybrid` |
 * | `resolver.distributed` | `hybrid` if true, otherwise `mock` |
 *
 * `real` becomes `hybrid` if the fallback was turned on with at least the same precedence.
 */
export function applyAliases(effective: EffectiveConfig): EffectiveConfig {
  return withFallback(
    withFallback(applyResolverAlias(applyDhtAliases(effective)), 'dhtBackend', 'fallbackOnError'),
    'connectorBackend',
    'connectorFallback',
  );
}

function applyDhtAliases(effective: EffectiveConfig): EffectiveConfig {
  const { config } = effective;
  const alias = config.useRealDht;
  const over = (key: SettingKey): boolean => rank(effective, key) > rank(effective, 'dhtBackend');
  if (alias !== undefined && over('useRealDht')) {
    const network: Backend = config.fallbackOnError === false ? 'real' : 'hybrid';
    return withBackend(effective, 'dhtBackend', alias ? network : 'mock', 'useRealDht');
  }
  const isFallbackOff = config.fallbackOnError === false && config.dhtBackend === 'hybrid';
  if (!isFallbackOff || !over('fallbackOnError')) return effective;
  return withBackend(effective, 'dhtBackend', 'real', 'fallbackOnError');
}

function applyResolverAlias(effective: EffectiveConfig): EffectiveConfig {
  const by = 'useDistributedResolver';
  if (rank(effective, by) <= rank(effective, 'resolverBackend')) return effective;
  return withBackend(effective, 'resolverBackend', effective.config[by] ? 'hybrid' : 'mock', by);
}

function withFallback(
  e: EffectiveConfig,
  backend: BackendKey,
  fallback: FallbackKey,
): EffectiveConfig {
  const isOn = isGiven(e, fallback) && e.config[fallback] && rank(e, fallback) >= rank(e, backend);
  if (!isOn || e.config[backend] !== 'real') return e;
  return withBackend(e, backend, 'hybrid', fallback);
}

function withBackend(
  e: EffectiveConfig,
  key: BackendKey,
  to: Backend,
  by: SettingKey,
): EffectiveConfig {
  const origin = e.origins.get(by);
  return {
    config: { ...e.config, [key]: to },
    origins: origin === undefined ? e.origins : new Map(e.origins).set(key, origin),
  };
}

/** What the roster records about this node. */
export interface RosterFacts {
  /** Whether this host is only about to create or join the cluster. */
  readonly isNew?: boolean;
  readonly clusterName: string;
  /** undefined until the node is admitted. */
  readonly role: Role | undefined;
}

/** @throws BAD_CONFIG when the cluster name or the party role disagrees with the roster. */
export function checkAgainstRoster(effective: EffectiveConfig, roster: RosterFacts): void {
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
      throw new BzzzError(
        'BAD_CONFIG',
        `${describeSetting(effective, key)} does not match the roster`,
        {
          why: roster.isNew
            ? `the command or invitation has ${SETTINGS[key].yaml} = ${fact}, so nothing was changed`
            : `this host joined with ${SETTINGS[key].yaml} = ${fact}, which cannot be changed`,
          hint: 'remove the setting',
          details: { key: SETTINGS[key].yaml, configured: wanted, roster: fact },
        },
      );
    }
  }
}
