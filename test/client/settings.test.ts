/** The client's documented settings. */
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { loadConfig } from '../../src/config/load.ts';
import { connect, fromSettings } from '../../src/daemon/connector.ts';

let home: string;
beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-settings-'));
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

const options = async (env: Record<string, string>) =>
  fromSettings((await loadConfig({ env: { HOME: home, ...env } })).config);

it.each([
  [{}, 'real'],
  [{ RUSTLE_USE_REAL_CONNECTOR: 'true', RUSTLE_FALLBACK_ENABLED: 'true' }, 'hybrid'],
  [{ RUSTLE_CONNECTOR_BACKEND: 'real', RUSTLE_FALLBACK_ENABLED: 'true' }, 'hybrid'],
  [{ RUSTLE_USE_REAL_CONNECTOR: 'false' }, 'mock'],
  [{ RUSTLE_FALLBACK_ENABLED: 'false' }, 'real'],
  [{ RUSTLE_CONNECTOR_BACKEND: 'real' }, 'real'],
  [{ RUSTLE_CONNECTOR_BACKEND: 'mock' }, 'mock'],
] as const)('%j selects the backend %s', async (env, backend) => {
  expect((await options(env)).backend).toBe(backend);
});

it('leaves the default timeout unset, so that progress extends it', async () => {
  expect(await options({})).not.toHaveProperty('timeoutMs');
});

it('reads endpoints, timeouts and tokens as documented', async () => {
  const file = join(home, 'tokens');
  const token = `bzzz-token1.${'0'.repeat(16)}.${'a'.repeat(43)}.${'b'.repeat(43)}=.127.0.0.1:1`;
  writeFileSync(file, `# ci\n${token}\n\n`, { mode: 0o600 });
  const found = await options({
    RUSTLE_BZZZ_ENDPOINTS: 'http://192.168.1.100:8080,http://192.168.1.101:8080',
    RUSTLE_TIMEOUT_MS: '700',
    RUSTLE_RETRY_ATTEMPTS: '7',
    RUSTLE_TOKEN_FILE: file,
  });
  expect(found).toEqual({
    backend: 'real',
    timeoutMs: 700,
    retryAttempts: 7,
    tokens: [token],
    endpoints: ['http://192.168.1.100:8080', 'http://192.168.1.101:8080'],
  });
  await connect(found).close();
  chmodSync(file, 0o644);
  await expect(options({ RUSTLE_TOKEN_FILE: file })).rejects.toMatchObject({
    code: 'LOOSE_PERMISSIONS',
  });
  const missing = options({ RUSTLE_TOKEN_FILE: join(home, 'none') });
  await expect(missing).rejects.toThrow(/token file .* not found/);
});

it('rejects the mock backend in production', async () => {
  vi.stubEnv('NODE_ENV', 'production');
  try {
    await expect(options({ RUSTLE_USE_REAL_CONNECTOR: 'false' })).rejects.toMatchObject({
      code: 'BAD_CONFIG',
    });
    expect((await options({})).backend).toBe('real');
  } finally {
    vi.unstubAllEnvs();
  }
});

it('the mock backend can be selected without removing the endpoints', async () => {
  const env = { RUSTLE_USE_REAL_CONNECTOR: 'false', RUSTLE_BZZZ_ENDPOINTS: 'http://127.0.0.1:1' };
  await connect(await options(env)).close();
});
