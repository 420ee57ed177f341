/**
 * Forks a key's history between real daemons, and runs the commands of
 * docs/how-to/resolve-key-conflicts.md.
 */
import { resolve as pathOf } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { withApprovals } from '../support/approvals.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
let [a, b, c, d] = [] as unknown as [TestNode, TestNode, TestNode, TestNode];
beforeAll(async () => {
  cluster = await Cluster.start(4);
  [a, b, c, d] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
});
afterAll(() => cluster?.stop());

const argumentsOf = (typed: string) => typed.trim().split(' ').slice(1);
const show = (node: TestNode, name = 'release') => node.get<KeyView>(`/v1/keys/${name}`);
const knows = async (node: TestNode, name: string) =>
  (await node.get<KeyView[]>('/v1/keys')).some(
    (key) => key.name === name && key.status !== 'pending',
  );

function spawnFaulty(node: TestNode): void {
  const { program } = node;
  const support = pathOf(import.meta.dirname, '../support');
  node.program = pathOf(support, 'patched-daemon.ts');
  node.spawn({ CHANGE: pathOf(support, 'faulty/no-majority.ts') });
  node.program = program;
}

/** Two faulty holders change the rate limit while the other two are down. */
async function changeAlone(up: readonly TestNode[], down: readonly TestNode[], rate: string) {
  for (const node of [...down, ...up]) if (node.running) await node.kill('SIGTERM');
  // Without a majority of the voters they never report ready, but they can change a key.
  for (const node of up) spawnFaulty(node);
  for (const node of up) {
    await until(`${node.name} is connected`, async () => {
      const peers = await node.get<{ connected: boolean }[]>('/v1/peers');
      return peers.some(({ connected }) => connected);
    });
  }
  await withApprovals(up, 'release', up[0]!.json(['key', 'rules', 'release', '--max-rate', rate]));
  for (const node of up) {
    await until(
      `${node.name} has the limit`,
      async () => (await show(node)).limits.perMinute === Number(rate),
    );
  }
}

it('`key resolve` gives both sides of a fork the rules of the chosen host', async () => {
  await a.json(['key', 'create', 'release', '--threshold', '2', '--parties', '4']);
  for (const node of cluster.nodes)
    await until(`${node.name} has it`, () => knows(node, 'release'));
  await changeAlone([a, b], [c, d], '50');
  await changeAlone([c, d], [a, b], '60');
  await Promise.all([a.start(), b.start()]);
  await cluster.meshed();
  for (const node of [a, b]) {
    await until(
      `${node.name} sees the fork`,
      async () => (await show(node)).conflicts?.length === 2,
    );
  }
  const { stdout } = await a.cli(argumentsOf(steps('history:show')));
  expect(stdout).toContain(`${c.name} has a different configuration:`);
  expect(stdout).toContain((await show(c)).configHash);
  expect(stdout).toMatch(/rate limit +60 requests per minute/);
  expect((await a.cli(['status'])).stdout).toContain(
    'holders have conflicting configurations of key release',
  );
  await a.json(['sign', 'release', '--message', 'during the fork']);

  const resolve = argumentsOf(steps('history:resolve', { cellar: c.name }));
  const first = await a.cli(resolve);
  expect([first.code, first.stderr]).toEqual([
    6,
    expect.stringContaining('more holders must consent'),
  ]);
  expect(await b.json(resolve)).toMatchObject({ state: 'done' });
  const all = await until('all hosts have the same configuration', async () => {
    const views = await Promise.all(cluster.nodes.map((node) => show(node)));
    return new Set(views.map(({ configHash }) => configHash)).size === 1 && views;
  });
  expect(all.map(({ limits }) => limits.perMinute)).toEqual([60, 60, 60, 60]);
  expect(await a.json(['key', 'refresh', 'release'])).toMatchObject({ epoch: 1 });
});

it('`key forget` deletes a key held by other hosts, and `--undo` restores it', async () => {
  const holders = `${a.peerId},${b.peerId}`;
  const made = await a.json<KeyView>([
    'key',
    'create',
    'other',
    '--threshold',
    '2',
    '--participants',
    holders,
  ]);
  await until('c has it', () => knows(c, 'other'));
  expect((await a.cli(['key', 'forget', 'other'])).stderr).toContain('holds a share');
  expect((await c.cli(['key', 'forget', 'other'])).stdout).toContain(`--undo ${made.keyId}`);
  expect(await knows(c, 'other')).toBe(false);
  expect((await c.cli(['get', made.address])).stderr).toContain(
    'was removed from this host with `bzzz key forget`',
  );
  await c.json(['key', 'forget', '--undo', made.keyId]);
  await until('it is back', () => knows(c, 'other'));
});

it('`key trust` explains why a hash is invalid', async () => {
  const trust = async (hash: string) =>
    (await a.cli(argumentsOf(steps('history:trust', { HASH: hash })))).stderr;
  expect(await trust('abc')).toContain('64 hexadecimal digits');
  expect(await trust('AB'.repeat(32))).toContain('no connected host has configuration');
});
