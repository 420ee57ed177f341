/**
 * Finds mock backends in the settings. They never use the network and are meant for trials:
 * `node.forbid_mock` refuses them, and `config check` reports them in production. Pure.
 * @module
 */
import { type Effective, SETTINGS } from './config.ts';

const DAEMON_BACKENDS = [
  'discoveryBackend',
  'dhtBackend',
  'syncBackend',
  'resolverBackend',
] as const;

const selectsMock = ({ origins }: Effective, key: keyof typeof SETTINGS): string =>
  `${SETTINGS[key].yaml} selects the mock backend (${origins.get(key)?.label})`;

/**
 * Describes each component of the daemon that uses its mock backend, and where that was set.
 * @param effective with the older names of settings applied.
 */
export const daemonMocks = (effective: Effective): readonly string[] =>
  DAEMON_BACKENDS.filter((key) => effective.config[key] === 'mock').map((key) =>
    selectsMock(effective, key),
  );

/** The warnings of `config check` under `NODE_ENV=production`. */
export function productionWarnings(effective: Effective): readonly string[] {
  const { connectorBackend, useRealConnector } = effective.config;
  const warnings = daemonMocks(effective).map(
    (mock) => `${mock}, but NODE_ENV is production; set it to hybrid`,
  );
  if (connectorBackend === undefined ? useRealConnector : connectorBackend !== 'mock')
    return warnings;
  const mock = selectsMock(effective, connectorBackend ? 'connectorBackend' : 'useRealConnector');
  return [...warnings, `${mock}, which the client library refuses when NODE_ENV is production`];
}
