/** Tests which keys get their own version in the transit API. */

import { afterEach, expect, it } from 'vitest';
import { forever, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

function create(name: string, suite = 'tdh2', holders = [0, 1]) {
  const participants = holders.map((i) => cluster.node(i).peerId);
  return cluster.node(0).party.createKey({ name, suite, threshold: 2, participants }, forever());
}

it('gives each tdh2 key after the first its own version, which refreshes keep', async () => {
  cluster = await TestCluster.start(2);
  const versionOf = async (name: string, suite?: string) =>
    (await create(name, suite)).transitVersion ?? 1;
  expect([await versionOf('first'), await versionOf('signing', 'ed25519')]).toEqual([1, 1]);
  const second = await create('second');
  expect(new Set([1, second.transitVersion ?? 1, await versionOf('third')]).size).toBe(3);
  const views = () => cluster.nodes.map(({ party }) => party.key('second'));
  for (let epoch = 1; epoch <= 3; epoch++) {
    await cluster.node(0).party.changeKey({ key: 'second' }, forever());
    await until('the refresh', () => views().every((key) => key.epoch === epoch));
  }
  const kept = { transitVersion: second.transitVersion, commitmentRound: true };
  expect(views()).toMatchObject([kept, kept]);
});
