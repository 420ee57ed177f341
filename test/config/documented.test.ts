/**
 * Checks that the example configuration from the predecessor system's documentation still works
 * unchanged, both as a YAML file and as shell exports.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { loadPeers } from '../../bootstrap/loader.ts';
import type { EffectiveConfig } from '../../src/config/config.ts';
import { loadConfig } from '../../src/config/load.ts';
import { quietLogger } from '../support/world.ts';

const documented = (name: string): string => resolve(import.meta.dirname, 'documented', name);

/** A group-writable file is refused, and the modes in a checkout depend on the umask. */
function privateCopy(name: string): string {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-documented-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, name), readFileSync(documented(name)), { mode: 0o600 });
  return join(dir, name);
}

/** The environment of a clean shell after it has sourced the exports. */
function exported(): Record<string, string> {
  const script = '. "$0" && env -0';
  const env = { PATH: process.env.PATH };
  const reported = execFileSync('sh', ['-c', script, documented('exports.sh')], { env });
  const entries = reported.toString().split('\0').filter(Boolean);
  return Object.fromEntries(entries.map((entry) => entry.split(/=(.*)/s).slice(0, 2)));
}

const load = (env: Record<string, string>): Promise<EffectiveConfig> =>
  loadConfig({ env: { HOME: '/nowhere', ...env }, terminal: false });

const EVERYWHERE = {
  dhtBackend: 'hybrid',
  bootstrapNodes: ['192.168.1.100:8080', '192.168.1.101:8080'],
  connectorEndpoints: ['http://192.168.1.100:8080', 'http://192.168.1.101:8080'],
  connectorTimeout: 5_000,
};

it.each([
  ['file', async () => ({ BZZZ_CONFIG: privateCopy('hybrid.yaml') }), 'hybrid'],
  ['shell exports', async () => exported(), 'mock'],
] as const)('the documented configuration loads from %s', async (_, env, resolverBackend) => {
  const effective = await load(await env());
  expect(effective.config).toMatchObject({ ...EVERYWHERE, resolverBackend });
  const { bootstrapNodes: nodes } = effective.config;
  const { peers: bootstrapPeers } = await loadPeers(
    { nodes, file: undefined },
    { log: quietLogger },
  );
  expect(bootstrapPeers.map(({ addr }) => addr)).toEqual([
    '/ip4/192.168.1.100/tcp/8080',
    '/ip4/192.168.1.101/tcp/8080',
  ]);
});
