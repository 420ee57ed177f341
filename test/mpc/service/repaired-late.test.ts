/** Tests a share repair that races with a refresh of the same key. */
import { afterEach, expect, it } from 'vitest';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { SeenFrame } from '../../support/memory-net.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

it('a late repair does not replace a newer share', async () => {
  cluster = await TestCluster.start(3);
  const { nodes, net } = cluster;
  const keyRequest = { name: 'release', suite: 'ed25519', threshold: 2 };
  await cluster.node(0).party.createKey({ ...keyRequest, parties: 3 }, forever());
  await keyEverywhere(cluster);
  // The highest peer id is not a dealer, so the key can be refreshed without its share.
  const sorted = [...nodes].sort((a, b) => (a.peerId < b.peerId ? -1 : 1));
  const [a, , victim] = sorted as [TestNode, TestNode, TestNode];
  await cluster.kill(victim);
  for (const row of [...victim.disk.keys()]) if (row.includes('shares!a/')) victim.disk.delete(row);
  await cluster.boot(victim);
  expect(victim.party.key('release').status).toBe('lost');

  const held: SeenFrame[] = [];
  net.tamper = (frame) => {
    if (frame.topic !== TOPICS.message || frame.to !== victim.peerId) return 'pass';
    const { sid } = wire.readMessage(frame.body);
    if (a.deps.sessions.get(sid)?.signed.proposal.kind !== 'repair') return 'pass';
    held.push(frame);
    return 'drop';
  };
  const repair = a.party.repairKey({ key: 'release', peer: victim.peerId }, forever()).then(
    () => 'repaired',
    () => 'not repaired',
  );
  await until('both helpers have sent their parts', () => held.length === 2);
  await a.party.changeKey({ key: 'release' }, forever());
  const shareStatus = () => {
    const { status, epoch } = victim.party.key('release');
    return `${status} ${epoch}`;
  };
  await until('it has its new share', () => shareStatus() === 'active 1');
  for (const frame of held) net.inject({ ...frame, to: victim.peerId });
  expect(await repair).toBe('not repaired');
  expect(shareStatus()).toBe('active 1');
});
