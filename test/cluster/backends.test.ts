/**
 * Switches the backends of a real daemon by command, SIGHUP and restart, and checks its metrics.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { BackendMetrics } from '../../src/base/backend-meter.ts';
import type { BackendView } from '../../src/schemas/schemas.ts';
import {
  backendOf,
  FAST_FALLBACK,
  healthOf,
  metricsOf,
  put,
  resolves,
} from '../support/backends.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';

let cluster: Cluster;
let node: TestNode;
let file: string;
beforeAll(async () => {
  cluster = await Cluster.start(1, FAST_FALLBACK);
  node = cluster.founder;
  file = join(node.dataDir, 'config.yaml');
});
afterAll(() => cluster?.stop());

interface DaemonEvent {
  readonly kind: string;
  readonly data: Record<string, unknown>;
}
let seen = 0;
async function events(): Promise<readonly DaemonEvent[]> {
  // Bypass the CLI, which loads the same configuration and fails if it is invalid.
  const all: DaemonEvent[] = [];
  for await (const { data } of node.control(10_000).events({ after: '0.0', follow: false })) {
    all.push(data as DaemonEvent);
  }
  const fresh = all.slice(seen);
  seen = all.length;
  return fresh.filter(({ kind }) => /^(backend|config)\./.test(kind));
}

/** Sends a GET request to the control socket and returns the response as text. */
const fetchText = (path: string): Promise<{ status: number; type: string; text: string }> =>
  new Promise((done, fail) => {
    const outgoing = request({ socketPath: node.socketPath, path, agent: false }, (response) => {
      let text = '';
      response.on('data', (chunk) => (text += chunk));
      response.on('end', () => {
        const type = response.headers['content-type'] ?? '';
        done({ status: response.statusCode ?? 0, type, text });
      });
    });
    outgoing.on('error', fail);
    outgoing.end();
  });

describe('switching by command', () => {
  beforeEach(() => events());

  it('set, rollback and isolate take effect immediately and emit events', async () => {
    const local = await node.json<BackendView>(['backend', 'set', 'dht', 'local']);
    expect(local).toMatchObject({ backend: 'mock', active: 'mock', generation: 1 });
    const back = await node.json<BackendView>(['backend', 'rollback']);
    expect(back).toMatchObject({ component: 'dht', backend: 'hybrid', active: 'real' });
    const cut = await node.json<BackendView>(['isolate', 'discovery']);
    expect(cut).toMatchObject({ component: 'discovery', isolated: true, active: 'mock' });
    const all = await node.json<BackendView[]>(['backend', 'show']);
    expect(all.map((b) => [b.component, b.backend, b.isolated])).toEqual([
      ['dht', 'hybrid', false],
      ['discovery', 'hybrid', true],
      ['resolver', 'hybrid', false],
      ['sync', 'hybrid', false],
    ]);
    expect(await healthOf(node, 'discovery')).toMatchObject({ backend: 'mock' });
    await node.json(['backend', 'rollback', 'discovery']);
    expect((await events()).map(({ kind, data }) => [kind, data.component, data.command])).toEqual([
      ['backend.switched', 'dht', 'set'],
      ['backend.switched', 'dht', 'rollback'],
      ['backend.switched', 'discovery', 'isolate'],
      ['backend.switched', 'discovery', 'rollback'],
    ]);
  });

  it('an invalid request fails with the documented exit code', async () => {
    expect((await node.cli(['backend', 'set', 'dhd', 'local'])).code).toBe(4);
    expect((await node.cli(['backend', 'set', 'dht', 'paper'])).code).toBe(2);
    expect((await node.cli(['backend', 'rollback'])).code).toBe(8);
    expect(await events()).toEqual([]);
  });

  it('--percent routes a stable subset of the records to the network', async () => {
    await node.json(['backend', 'set', 'dht', 'dht', '--percent', '30']);
    const before = await metricsOf(node, 'dht');
    const kept = await Promise.all(Array.from({ length: 100 }, () => put(node)));
    const after = await metricsOf(node, 'dht');
    const network = after.real_requests - before.real_requests;
    const all = network + after.mock_requests - before.mock_requests;
    expect(network / all).toBeGreaterThan(0.1);
    expect(network / all).toBeLessThan(0.5);
    for (const { address } of kept) expect(await resolves(node, address)).toBe(true);
    await node.json(['backend', 'rollback']);
  });
});

describe('switching by SIGHUP', () => {
  let original: string | undefined;
  beforeAll(() => {
    try {
      original = readFileSync(file, 'utf8');
    } catch {
      original = undefined;
    }
  });
  beforeEach(() => events());

  async function hangUp(yaml: string): Promise<readonly DaemonEvent[]> {
    writeFileSync(file, `${original ?? ''}\n${yaml}`, { mode: 0o600 });
    process.kill(node.pid, 'SIGHUP');
    const reported: DaemonEvent[] = [];
    await until('read again', async () => {
      reported.push(...(await events()));
      return reported.some(({ kind }) => kind.startsWith('config.'));
    });
    return reported;
  }

  it('applies changed settings and lists those that need a restart', async () => {
    const reported = await hangUp('dht: {backend: local, rollout_percent: 40, replication: 4}\n');
    expect(reported).toMatchObject([
      { kind: 'backend.switched', data: { component: 'dht', to: 'mock', by: 'configuration' } },
      {
        kind: 'config.reloaded',
        data: {
          applied: ['dht.backend', 'dht.rollout_percent'],
          needRestart: ['dht.replication'],
        },
      },
    ]);
    expect(await backendOf(node, 'dht')).toMatchObject({ backend: 'mock', percent: 40 });
    const settings = await node.get<{ key: string; value: unknown }[]>('/v1/config');
    const value = (key: string) => settings.find((one) => one.key === key)?.value;
    expect([value('dht.backend'), value('dht.replication')]).toEqual(['mock', 5]);
  });

  it('ignores an invalid configuration and keeps running', async () => {
    const reported = await hangUp('dht: {backend: paper}\n');
    expect(reported).toMatchObject([{ kind: 'config.refused', data: { code: 'BAD_CONFIG' } }]);
    expect(await backendOf(node, 'dht')).toMatchObject({ backend: 'mock' });
    expect((await put(node)).ack).toBe('quorum');
  });

  it('a restart restores the configured backend and discards a switch by command', async () => {
    await hangUp('dht: {backend: dht}\n');
    await node.json(['backend', 'set', 'dht', 'local']);
    await node.kill('SIGTERM');
    await node.start();
    seen = 0;
    expect(await backendOf(node, 'dht')).toMatchObject({ backend: 'real', generation: 0 });
    writeFileSync(file, original ?? '', { mode: 0o600 });
  });
});

describe('switching by setting', () => {
  it('a host starts with the configured backends', async () => {
    await node.kill('SIGTERM');
    await node.start({
      BZZZ_USE_REAL_DHT: 'false',
      BZZZ_DISCOVERY_BACKEND: 'local',
      BZZZ_USE_DISTRIBUTED_RESOLVER: 'false',
      BZZZ_SYNC_BACKEND: 'dht',
      NODE_ENV: 'production',
    });
    const chosen = await node.get<BackendView[]>('/v1/backends');
    expect(chosen.map(({ backend, active }) => [backend, active])).toEqual([
      ['mock', 'mock'],
      ['mock', 'mock'],
      ['mock', 'mock'],
      ['real', 'real'],
    ]);
    // Mock backends in production cause a status warning, not an error.
    const { warnings } = await node.get<{ warnings: string[] }>('/v1/status');
    const reported = warnings.filter((warning) => warning.includes('NODE_ENV'));
    expect(reported.map((warning) => warning.split(' ')[0])).toEqual([
      'dht',
      'discovery',
      'resolver',
    ]);
    const doctor = (await node.cli(['doctor'])).stdout;
    expect(doctor).toContain('resolver is using its local backend');
    const kept = await put(node);
    expect(kept.ack).toBe('quorum');
    await until('healthy', async () => (await healthOf(node, 'dht')).status === 'healthy');
    await node.kill('SIGTERM');
    await node.start({ BZZZ_FALLBACK_ON_ERROR: 'false' });
    expect(await backendOf(node, 'dht')).toMatchObject({ backend: 'real' });
    expect(await resolves(node, kept.address)).toBe(true);
  });
});

describe('metrics', () => {
  it('have the documented names in JSON and Prometheus format', async () => {
    await put(node);
    const [dht] = await node.json<BackendMetrics[]>(['metrics']);
    expect(Object.keys(dht ?? {})).toEqual([
      ...['component', 'mock_requests', 'real_requests', 'fallback_events', 'recovery_events'],
      ...['avg_latency_mock', 'avg_latency_real', 'error_rate_mock', 'error_rate_real'],
    ]);
    expect(dht?.real_requests).toBeGreaterThan(0);
    expect(dht?.avg_latency_real).toBeGreaterThan(0);
    const { status, type, text } = await fetchText('/metrics');
    expect([status, type]).toEqual([200, 'text/plain; version=0.0.4; charset=utf-8']);
    expect(text).toMatch(/^bzzz_real_requests_total\{component="dht"\} [1-9]\d*$/m);
    expect(text).toMatch(/^bzzz_health\{component="discovery"\} 1$/m);
    expect(text).toMatch(/^bzzz_ready 1$/m);
    expect(text).toMatch(/^process_resident_memory_bytes [1-9]\d{6,}$/m);
  });

  it('health checks report a timestamp and a latency', async () => {
    const rows = await node.json<{ component: string }[]>(['health']);
    expect(rows.find(({ component }) => component === 'dht')).toMatchObject({
      status: 'healthy',
      error_count: 0,
      latency_ms: expect.any(Number),
    });
    const { last_check, latency_ms } = await healthOf(node, 'dht');
    expect(latency_ms).toBeGreaterThan(0);
    expect(Date.now() - Date.parse(last_check)).toBeLessThan(60_000);
    await until('a later check', async () => {
      const next = await healthOf(node, 'dht');
      return Date.parse(next.last_check) > Date.parse(last_check);
    });
  });

  it('are not served when disabled', async () => {
    await node.kill('SIGTERM');
    await node.start({ BZZZ_METRICS_ENABLED: 'false' });
    expect((await fetchText('/metrics')).status).toBe(404);
    expect((await node.cli(['metrics'])).code).toBe(4);
  });
});
