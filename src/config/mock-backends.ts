/**
 * Detects settings that select a mock backend. Mock backends never use the network and are meant
 * for experiments, so `node.forbid_mock` rejects them and `config check` warns about them in
 * production. Pure.
 * @module
 */
import { type EffectiveConfig, SETTINGS } from './config.ts';

const DAEMON_BACKENDS = [
  'discoveryBackend',
  'dhtBackend',
  'syncBackend',
  'resolverBackend',
] as const;

const selectsMock = ({ origins }: EffectiveConfig, key: keyof typeof SETTINGS): string =>
  `${SETTINGS[key].yaml} selects the mock backend (${origins.get(key)?.label})`;

/**
 * Describes each daemon component that uses its mock backend, and the source of that setting.
 * @param effective the configuration, with the on/off switches already mapped by `applyAliases`.
 */
export const daemonMocks = (effective: EffectiveConfig): readonly string[] =>
  DAEMON_BACKENDS.filter((key) => effective.config[key] === 'mock').map((key) =>
    selectsMock(effective, key),
  );

/** The warnings that `config check` prints when `NODE_ENV=production`. */
export function productionWarnings(effective: EffectiveConfig): readonly string[] {
  const { connectorBackend, useRealConnector } = effective.config;
  const warnings = daemonMocks(effective).map(
    (mock) => `${mock}, but NODE_ENV is production; use the hybrid backend`,
  );
  if (connectorBackend === undefined ? useRealConnector : connectorBackend !== 'mock')
    return warnings;
  const mock = selectsMock(effective, connectorBackend ? 'connectorBackend' : 'useRealConnector');
  return [...warnings, `${mock}, which the client library rejects when NODE_ENV is production`];
}
