/** One host saves snapshots by itself, which ends the backup warnings on the others. */
import { globSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { DiagnosisResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';

const WAIT = { timeout: 90_000, interval: 250 };
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start(3, { BZZZ_SNAPSHOT_KEEP: '1', BZZZ_HTTP_LISTEN: '127.0.0.1:0' });
  for (const node of cluster.nodes) await node.json(['config', 'set', 'snapshot.dir', 'off']);
  await protect(cluster);
});
afterAll(() => cluster?.stop());

const warnings = async (node: TestNode): Promise<string> =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

it('reports a bad directory, and saves after a new key and a new token', async () => {
  const [saver, other] = [cluster.founder, cluster.node(2)];
  const dir = join(cluster.home, 'disk/snapshots');
  await saver.json(['config', 'set', 'snapshot.dir', dir]);
  await expect.poll(() => warnings(saver), WAIT).toMatch(/snapshot failed.*ReadWritePaths/);
  await expect.poll(() => warnings(other), WAIT).toContain('the cluster has no snapshot');

  mkdirSync(join(cluster.home, 'disk'));
  await other.json(['key', 'create', 'main', '--threshold', '2', '--parties', '3']);
  for (const node of cluster.nodes) await expect.poll(() => warnings(node), WAIT).toBe('');
  expect((await other.cli(['status'])).stdout).toMatch(/^snapshot +\d{4}-/m);

  const before = readdirSync(dir);
  await other.json(['token', 'create', '--may', 'read']);
  const isNew = (name: string): boolean => name.endsWith('.snap') && !before.includes(name);
  await expect.poll(() => readdirSync(dir).map(isNew), WAIT).toEqual([true]);
  await saver.json(['snapshot', 'verify', join(dir, readdirSync(dir)[0]!)]);
}, 240_000);

it('`doctor` has the checklist of all hosts, and does not miss a snapshot that is due', async () => {
  const saver = cluster.founder;
  await saver.post('/v1/keys', { name: 'new', suite: 'ed25519', threshold: 2, parties: 3 });
  const { findings, notes = [] } = await saver.get<DiagnosisResponse>('/v1/doctor');
  expect(findings).toEqual([]);
  const names = cluster.nodes.map(({ name }) => name);
  expect(Object.fromEntries(notes.map(({ id, text }) => [id, text]))).toMatchObject({
    'key-unguarded': expect.stringContaining('(main, new)'),
    'snapshots-manual': `automatic snapshots are off on ${names.slice(1).sort().join(', ')}`,
    'no-passphrase': expect.stringContaining(names.toSorted().join(', ')),
  });
  expect(notes.map(({ id }) => id)).not.toContain('key-needs-refresh');

  await saver.json(['config', 'set', 'node.ignore_warnings', 'no-access-list']);
  const { code, stdout } = await saver.cli(['doctor']);
  expect([code, stdout.includes('[no-access-list]')], stdout).toEqual([0, false]);
  expect(stdout).toContain('[key-unguarded]');
}, 120_000);

it('saves snapshots in the data directory by default, because it has a recovery list', async () => {
  const node = cluster.node(2);
  await node.json(['config', 'set', 'snapshot.dir', 'auto']);
  const saved = () => globSync('snapshots/*.snap', { cwd: node.dataDir });
  await expect.poll(saved, WAIT).toHaveLength(1);
}, 120_000);
