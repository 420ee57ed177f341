/**
 * Rolls back a host's disk, to a backup or to an earlier copy of its data directory, while the
 * cluster keeps writing. No version may be lost, and the other hosts must learn of the rollback.
 */

import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { HistoryEntryView, PutResponse } from '../../src/schemas/schemas.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
/** An address that only one host writes to. */
let own = '';
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start(3);
  const { address } = await put(cluster.node(2), 'ucxl://self:notes@lab:own/page.md', 'first');
  own = address.replace(/\*=[^/]+\//, '');
});
afterAll(() => cluster?.stop());

const put = (node: TestNode, address: string, text: string): Promise<PutResponse> =>
  node.post('/v1/records/put', { address, bytes: text, encoding: 'utf8' });
const history = (node: TestNode, address: string): Promise<HistoryEntryView[]> =>
  node.get(`/v1/records/history?${new URLSearchParams({ address, stale: 'true' })}`);
const warnings = async (node: TestNode): Promise<string> =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

/** Waits until all hosts have the same `count` versions of `address`, without siblings. */
const allHave = (address: string, count: number): Promise<true> =>
  until(`all have ${count} versions of ${address}`, async () => {
    const all = await Promise.all(cluster.nodes.map((node) => history(node, address)));
    const pins = all.map((entries) => entries.map(({ pin }) => pin).join());
    return all[0]?.length === count && new Set(pins).size === 1;
  });

/** @param warning the text that follows the host's name in the warnings of the other hosts. */
async function expectSurvivesRollback(
  warning: string,
  back: (host: TestNode) => Promise<void>,
): Promise<void> {
  const host = cluster.node(2);
  const [shared, mine] = [(await history(host, PAGE)).length, (await history(host, own)).length];
  // The rolled-back disk will contain none of these writes.
  for (let n = 0; n < 6; n++) {
    await put(host, own, `own ${n} ${mine}`);
    await put(cluster.node(n % 3), PAGE, `shared ${n} ${shared}`);
  }
  await allHave(own, mine + 6);
  await host.kill();
  await back(host);
  await put(cluster.founder, PAGE, `meanwhile ${shared}`);
  await host.start();
  const started = performance.now();
  expect(await put(host, own, `next ${mine}`)).toMatchObject({ version: mine + 7 });
  await allHave(own, mine + 7);
  await allHave(PAGE, shared + 7);
  const equalMs = Math.round(performance.now() - started);
  await until('the others are told', async () => {
    const reported = await Promise.all([0, 1].map((i) => warnings(cluster.node(i))));
    return reported.every((text) => text.includes(`${host.name} ${warning}`));
  });
  console.log(`all had the same ${equalMs} ms after the start`);
  for (const node of cluster.nodes) {
    for (const address of [own, PAGE]) {
      const entries = await history(node, address);
      expect(entries.flatMap((entry) => entry.siblings)).toEqual([]);
    }
  }
}

it('no version is lost when a data directory is rolled back', async () => {
  const host = cluster.node(2);
  await put(host, PAGE, 'in the copy');
  await host.kill('SIGTERM');
  const copy = join(cluster.home, 'copy');
  execFileSync('cp', ['-a', host.dataDir, copy]);
  await host.start();
  await cluster.meshed();
  await expectSurvivesRollback('is running from an older copy of its disk', async () => {
    rmSync(host.dataDir, { recursive: true });
    execFileSync('cp', ['-a', copy, host.dataDir]);
  });
});

it('no version is lost when a backup is restored, and that host refuses conditional writes', async () => {
  const host = cluster.node(2);
  await cluster.meshed();
  const passphrase = join(cluster.home, 'passphrase');
  writeFileSync(passphrase, 'five random words are better\n', { mode: 0o600 });
  const backup = [join(cluster.home, 'host.backup'), '--passphrase-file', passphrase];
  await backUp(host, join(cluster.home, 'host.backup'), passphrase);
  await expectSurvivesRollback('was salvaged or restored from a backup', async () => {
    rmSync(host.dataDir, { recursive: true });
    await host.json(['restore', ...backup]);
  });
  await cluster.node(1).kill();
  const last = (await history(cluster.founder, PAGE)).length;
  const write = ['put', PAGE, '-', '--if-version', `${last}`];
  const ran = await cluster.founder.cli(write, 'one of three');
  expect(ran).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('cannot vote after a restore from backup'),
  });
});
