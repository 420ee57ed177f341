/** Tests that repairs and refreshes find a threshold of holders that can contribute. */
import { expect, it, onTestFinished } from 'vitest';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { entryAt, key } from './key-fixture.ts';

/** Starts the holders of one key, in the order in which they are chosen by default. */
async function start(threshold: number, parties: number, lost: number) {
  const cluster = await TestCluster.start(parties);
  onTestFinished(() => cluster.stop());
  await cluster
    .node(0)
    .party.createKey({ name: key, suite: 'ed25519', threshold, parties }, forever());
  await keyEverywhere(cluster);
  await until('all have shares', () => cluster.nodes.every(isActive));
  const holders = entryAt(cluster.node(0)).key.parties.map(
    ({ peerId }) => cluster.nodes.find((node) => node.peerId === peerId)!,
  );
  // Nobody learns of the losses, except by asking a holder to contribute.
  cluster.net.tamper = ({ topic }) => (topic === 'mpc/receipts' ? 'drop' : 'pass');
  for (const node of holders.slice(0, lost)) {
    await cluster.kill(node);
    node.disk.delete(`shares!a/${entryAt(node).key.keyId}`);
    await cluster.boot(node);
    expect(isActive(node)).toBe(false);
  }
  return { cluster, holders };
}

const isActive = ({ party }: TestNode): boolean => party.key(key).status === 'active';

const repair = ({ party }: TestNode, { peerId }: TestNode) =>
  party.repairKey({ key, peer: peerId }, forever());

const attempts = ({ party, peerId }: TestNode): number =>
  party.sessions.list().filter(({ kind, initiator }) => kind !== 'keygen' && initiator === peerId)
    .length;

it.each([0, 1, 4])('holder %i repairs two lost shares of a 3-of-5 key', async (proposer) => {
  const { holders } = await start(3, 5, 2);
  for (const lost of holders.slice(0, 2)) await repair(holders[proposer]!, lost);
  expect(holders.every(isActive)).toBe(true);
});

it('a repair skips a helper on which the key is stopped', async () => {
  const { holders } = await start(2, 4, 1);
  const [lost, stopped, other, proposer] = holders as [TestNode, TestNode, TestNode, TestNode];
  for (const { party } of [stopped, other]) await party.stopKey(key);
  await expect(repair(proposer, lost)).rejects.toMatchObject({ details: { rule: 'stopped' } });
  await other.party.startKey(key);
  await repair(proposer, lost);
  expect(isActive(lost)).toBe(true);
});

it('a refresh skips any number of dealers without a share', async () => {
  const { holders } = await start(2, 6, 4);
  await holders[5]!.party.changeKey({ key }, forever());
  await until('all have shares', () => holders.every(isActive));
});

it('holders with a verified share are asked first', async () => {
  const { cluster, holders } = await start(2, 4, 2);
  const proposer = holders[3]!;
  cluster.net.tamper = () => 'pass';
  await proposer.party.redundancy.check();
  await repair(proposer, holders[0]!);
  expect(attempts(proposer)).toBe(1);
  await proposer.party.changeKey({ key }, forever());
  expect(attempts(proposer)).toBe(2);
});
