/** Tests that copies of two data directories from different epochs give no control of a protected key. */
import { cpSync, lstatSync, renameSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { withApprovals } from '../support/approvals.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';

const show = (node: TestNode) => node.get<KeyView>('/v1/keys/main');

/** Exchanges a host's data directory with its copy, and restarts it. */
async function swap(node: TestNode): Promise<void> {
  const { dataDir } = node;
  await node.kill('SIGTERM');
  renameSync(dataDir, `${dataDir}.next`);
  renameSync(`${dataDir}.copy`, dataDir);
  renameSync(`${dataDir}.next`, `${dataDir}.copy`);
  await node.start();
}

it('old copies of two hosts obtain no share and change no rule', async () => {
  const cluster = await Cluster.start(3);
  onTestFinished(() => cluster.stop());
  const [honest, a, b] = cluster.nodes as [TestNode, TestNode, TestNode];
  await honest.json([
    'key',
    'create',
    'main',
    '--threshold',
    '2',
    '--parties',
    '3',
    '--max-rate',
    '77',
  ]);
  await protect(cluster);
  for (const node of [a, b]) {
    await node.kill('SIGTERM');
    const filter = (path: string) => !lstatSync(path).isSocket();
    cpSync(node.dataDir, `${node.dataDir}.copy`, { recursive: true, filter });
    await node.start();
    await cluster.meshed();
    await honest.json(['key', 'refresh', 'main']);
  }

  for (const node of [a, b]) {
    await swap(node);
    // The thief owns the copy, and turns off its checks.
    await node.json(['recovery', 'clear', '--yes', 'lab']);
    await cluster.meshed();
    await until('the copy has the current link', async () => (await show(node)).epoch === 2);
    for (const args of [
      ['repair', 'main', node.name],
      ['refresh', 'main'],
    ]) {
      const { code, stderr } = await node.cli(['key', ...args]);
      expect(code).not.toBe(0);
      expect(stderr).toMatch(/recovery (set|unlock)/);
    }
    expect(await show(node)).toMatchObject({ status: 'stale', epoch: 2 });
    if (node === a) await swap(a);
  }

  await swap(a);
  await cluster.meshed();
  await withApprovals([b], 'main', a.post('/v1/keys/main/rules', { limits: { perMinute: null } }));
  await until(
    'the honest host has seen the change',
    async () => (await show(honest)).conflicts?.length === 2,
  );
  expect(await show(honest)).toMatchObject({
    limits: { perMinute: 77 },
    configNumber: 0,
    status: 'active',
  });
});
