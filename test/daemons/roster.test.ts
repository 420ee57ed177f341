/** Membership and leadership while hosts join, leave and crash. */
import { beforeAll, expect, it } from 'vitest';
import type { Cluster, TestNode } from '../support/cluster.ts';
import { until } from '../support/cluster.ts';
import { agreedLeader, oneChain, rosterOf } from '../support/election.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

it('a host joins by invitation, and on removal is disconnected and learns the reason', async () => {
  const guest = await cluster.add();
  try {
    await cluster.meshed();
    expect((await rosterOf(cluster.founder)).members).toHaveLength(7);
    await cluster.second(cluster.node(2), 'remove', guest);
    await cluster.node(2).json(['roster', 'remove', guest.peerId]);
    await until('it knows', async () => /REMOVED_FROM_ROSTER|removed/.test(await guest.log()));
    for (const node of cluster.nodes.slice(0, 6)) {
      await until(`${node.name} has let it go`, async () => {
        const peers = await node.get<{ peerId: string }[]>('/v1/peers');
        return peers.every(({ peerId }) => peerId !== guest.peerId);
      });
    }
  } finally {
    await guest.kill();
    // Other test files share the cluster and must not see this host.
    cluster.nodes.splice(cluster.nodes.indexOf(guest), 1);
  }
});

it('P2, E8: after the leader is killed, its successor certifies changes and the chain does not fork', async () => {
  const five = cluster.nodes.slice(0, 5);
  const first = await agreedLeader(five);
  await first.node.kill();
  const rest = five.filter((node) => node !== first.node);
  const second = await agreedLeader(rest);
  expect(second.term).toBeGreaterThan(first.term);
  const [asked] = rest;
  await cluster.second(asked!, 'demote', first.node);
  await asked?.json(['roster', 'demote', first.node.peerId]);
  await first.node.start();
  await oneChain(five);
});

it('a renamed host is found by both names, and by the new one while it is offline', async () => {
  const renamed = cluster.node(3);
  const [asked, other] = [cluster.node(1), cluster.node(2)];
  const nameAt = async (node: TestNode): Promise<string | undefined> =>
    (await rosterOf(node)).members.find(({ peerId }) => peerId === renamed.peerId)?.name;
  const before = renamed.name;
  await renamed.kill('SIGTERM');
  renamed.setEnv({ BZZZ_NODE_NAME: 'cellar' });
  await renamed.start();
  try {
    for (const node of cluster.nodes) {
      await until(`${node.name} knows`, async () => (await nameAt(node)) === 'cellar');
    }
    for (const name of ['cellar', before]) {
      const parties = ['--threshold', '2', '--participants', `${name},${other.name}`];
      await asked.json(['key', 'create', `with-${name}`, ...parties]);
    }
    await renamed.kill('SIGTERM');
    await asked.kill('SIGTERM');
    await asked.start();
    expect(await nameAt(asked)).toBe('cellar');
  } finally {
    await renamed.kill();
    renamed.setEnv({ BZZZ_NODE_NAME: before });
    await renamed.start();
  }
});
