/** A compromised leader forks the roster of a hardened cluster as it leaves. The tests build on each other. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { dov } from '../roster/support.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { patchedLaunchOptions } from '../support/patched-daemon.ts';
import { Users } from '../support/users.ts';
import { type Receiver, startReceiver } from '../support/webhook-receiver.ts';

let cluster: Cluster;
let receiver: Receiver;
let [a, b, liar] = [] as unknown as [TestNode, TestNode, TestNode];
let command: string;

const rosterOf = (node: TestNode) => node.get<RosterResponse>('/v1/roster');
const statusOf = async (node: TestNode): Promise<string> => {
  const { stdout, stderr } = await node.cli(['status']);
  return stdout + stderr;
};
const printedCommand = (node: TestNode): Promise<string> =>
  until(
    `${node.name} shows a rollback`,
    async () => /bzzz (roster recover [^`\n]+)/.exec(await statusOf(node))?.[1],
  );
const notified = (event: string) =>
  until(
    `both hosts send ${event}`,
    async () =>
      receiver.bodies.filter(
        (one) => one.event === event && JSON.stringify(one).includes('n3 signed both'),
      ).length >= 2,
  );

beforeAll(async () => {
  receiver = await startReceiver();
  const patched = await patchedLaunchOptions();
  const env = { BZZZ_NOTIFY_URL: receiver.url, BZZZ_NOTIFY_DELAY: '2s' };
  cluster = await Cluster.start(1, env, (i) => (i === 2 ? patched : undefined));
  a = cluster.founder;
  await Users.init(cluster);
  b = await cluster.add();
  const { invitation } = await a.json<{ invitation: string }>(['invite']);
  liar = await cluster.create();
  liar.peerId = (await liar.json<{ peerId: string }>(['join', invitation])).peerId;
  const COMPROMISED = join(cluster.home, 'compromised');
  liar.program = join(import.meta.dirname, '../support/patched-daemon.ts');
  liar.spawn({ CHANGE: join(import.meta.dirname, '../support/faulty/forker.ts'), COMPROMISED });
  await b.json(['roster', 'approve', liar.peerId]);
  await liar.ready();
  await cluster.meshed();
  await until('n3 leads three voters', async () => {
    if (!(await rosterOf(b)).members.every(({ voter }) => voter)) return false;
    await a.cli(['leader', 'transfer', 'n3']);
    return (await b.get<{ peerId: string }>('/v1/leader')).peerId === liar.peerId;
  });
  writeFileSync(COMPROMISED, '');
});
afterAll(async () => {
  await cluster?.stop();
  receiver?.close();
});

it('shows the same rollback on both hosts, and names the leader', async () => {
  command = await printedCommand(a);
  expect(await printedCommand(b)).toBe(command);
  for (const node of [a, b]) {
    expect(await statusOf(node)).toMatch(/^roster +degraded.*n3 signed both/m);
    const { code, stdout } = await node.cli(['doctor']);
    expect(code).not.toBe(0);
    expect(stdout).toContain(command);
  }
  await notified('warning.raised');
});

it('names the fork when a removal or replacement fails', async () => {
  for (const words of [
    ['remove', liar.peerId, '--yes', liar.peerId],
    ['replace', 'n3', dov.peerId, '--yes', 'n3'],
  ]) {
    const { stderr } = await b.cli(['roster', ...words, '--force']);
    expect(stderr).toContain('the roster has forked');
    expect(stderr).toContain('--from-epoch');
  }
});

it('shows it again after a restart', async () => {
  await b.kill();
  await b.start();
  expect(await printedCommand(b)).toBe(command);
});

it('M2: has one roster, which can change, after that rollback', async () => {
  for (const node of [a, b]) await node.json([...command.split(' '), '--yes', 'lab']);
  for (const node of [a, b]) {
    await until(
      'the voters have recorded the removal',
      async () =>
        (await node.get<{ change: string }[]>('/v1/roster/history')).at(-1)?.change === 'remove',
    );
    const status = await statusOf(node);
    expect(status).toMatch(/^roster +healthy/m);
    expect(status).not.toContain('forked');
  }
  const { head, members } = await rosterOf(a);
  expect((await rosterOf(b)).head).toBe(head);
  expect(members.map(({ name }) => name).sort()).toEqual(['n1', 'n2']);
});
