/** Tests that a mock backend is detected whichever setting selects it. */
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/config/load.ts';
import { productionWarnings } from '../../src/config/mock-backends.ts';

const load = (env: Record<string, string>) => loadConfig({ env: { HOME: '/nowhere', ...env } });

const DAEMON = [
  ['BZZZ_DHT_BACKEND', 'mock', 'dht.backend'],
  ['BZZZ_DHT_BACKEND', 'local', 'dht.backend'],
  ['BZZZ_USE_REAL_DHT', 'false', 'dht.backend'],
  ['BZZZ_DISCOVERY_BACKEND', 'local', 'discovery.backend'],
  ['BZZZ_SYNC_BACKEND', 'local', 'sync.backend'],
  ['BZZZ_RESOLVER_BACKEND', 'local', 'resolver.backend'],
  ['BZZZ_USE_DISTRIBUTED_RESOLVER', 'false', 'resolver.backend'],
] as const;
const CONNECTOR = [
  ['RUSTLE_CONNECTOR_BACKEND', 'mock', 'connector.backend'],
  ['RUSTLE_USE_REAL_CONNECTOR', 'false', 'connector.enabled'],
] as const;

it.each([...DAEMON, ...CONNECTOR])('%s=%s is reported as %s', async (variable, value, setting) => {
  const warnings = productionWarnings(await load({ [variable]: value }));
  expect(warnings).toEqual([expect.stringMatching(`^${setting} .*\\(env ${variable}\\)`)]);
});

it.each(DAEMON)('node.forbid_mock rejects %s=%s', async (variable, value, setting) => {
  await expect(load({ [variable]: value, BZZZ_FORBID_MOCK: 'true' })).rejects.toMatchObject({
    code: 'BAD_CONFIG',
    message: expect.stringMatching(`${setting} .*${variable}.*node.forbid_mock`),
  });
});

it('accepts the default and the network backends without a warning', async () => {
  for (const env of [{}, { BZZZ_DHT_BACKEND: 'dht', BZZZ_SYNC_BACKEND: 'dht' }]) {
    expect(productionWarnings(await load({ ...env, BZZZ_FORBID_MOCK: 'true' }))).toEqual([]);
  }
});
