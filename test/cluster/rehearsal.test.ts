/** A snapshot is restored on two spare machines, which later reach the live cluster. */
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';

let cluster: Cluster;
afterAll(() => cluster?.stop());

const keyOn = (node: TestNode) => node.get<KeyView>('/v1/keys/release');

async function expectReport(node: TestNode, report: RegExp): Promise<void> {
  let warnings = '';
  const isReported = async (): Promise<boolean> => {
    warnings = (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');
    return report.test(warnings);
  };
  await until(() => `${node.name} reports the copy:\n${warnings}`, isReported, 90_000);
  expect(warnings).not.toMatch(/older copy|roster (demote|recover)/);
}

it('K11, K12: the live hosts keep their key, and report the copies', async () => {
  cluster = await Cluster.start(3);
  const live = [...cluster.nodes];
  const [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const recoveryKeys = await protect(cluster);
  await a.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
  const snapshot = join(cluster.home, 'lab.snap');
  await a.json(['snapshot', 'save', snapshot]);
  const sign = (node: TestNode, text: string) =>
    node.json(['sign', 'release', '--file', '-'], text);

  // Stopping the cluster stands in for an isolated test network.
  await Promise.all(live.map((node) => node.kill('SIGTERM')));
  const copies = [await cluster.create(), await cluster.create()] as const;
  for (const [i, copy] of copies.entries()) {
    const { name } = cluster.node(i);
    copy.setEnv({ BZZZ_NODE_NAME: name, BZZZ_DHT_BOOTSTRAP_NODES: `127.0.0.1:${copies[0].port}` });
    const options = ['-i', `${recoveryKeys.get(name)}`, '--hosts', 'n1,n2', '--yes', 'lab'];
    await copy.json(['snapshot', 'restore', snapshot, ...options]);
  }
  await Promise.all(copies.map((copy) => copy.start()));
  for (const copy of copies)
    await until('the recovery', async () => (await keyOn(copy)).status === 'active');
  await Promise.all(copies.map((copy) => copy.kill('SIGTERM')));

  await Promise.all(live.map((node) => node.start()));
  await cluster.meshed();
  // The copies return one at a time, because they do not dial a host whose copy is connected.
  const bootstrap = {
    BZZZ_DHT_BOOTSTRAP_NODES: live.map(({ port }) => `127.0.0.1:${port}`).join(),
  };
  for (const [copy, name, other] of [
    [copies[0], 'n1', b],
    [copies[1], 'n2', a],
  ] as const) {
    copy.spawn(bootstrap);
    await expectReport(other, new RegExp(`identity of this host, ${name}`));
    await expectReport(c, new RegExp(`identity of (n1, |n2, )?${name}`));
    await sign(c, `beside the copy of ${name}`);
    await copy.kill();
  }
  await sign(b, 'after the copies');
  for (const node of live) expect(await keyOn(node)).toMatchObject({ status: 'active', epoch: 0 });
});
