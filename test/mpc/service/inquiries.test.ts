/**
 * Tests the limits on the storage and work that a member can cause with DKG inquiries and
 * refreshes.
 */
import { afterEach, expect, it } from 'vitest';
import type { Signer } from '../../../src/base/ports.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { pack, signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { testRandom, testSigner } from '../../support/world.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

const random = testRandom('inquiries');
let cluster: TestCluster;
afterEach(() => cluster.stop());

/** Sends an inquiry about a key generation that never happened. */
async function inquire(requester: TestNode, victim: TestNode, proposer: Signer): Promise<void> {
  const parties = [victim, requester].map(({ peerId }, i) => ({
    peerId,
    index: i + 1,
    role: 'persistent' as const,
  }));
  const signed = signProposal(
    {
      v: 1,
      kind: 'keygen',
      clusterId,
      proposer: proposer.peerId,
      suite: 'ed25519',
      rosterEpoch: cluster.roster().epoch,
      ttlMs: 1_000,
      nonce: random.bytes(16),
      name: 'never',
      threshold: 2,
      parties,
      purpose: '',
      requesters: [requester.peerId],
      policy: 'auto',
    },
    proposer,
  );
  const question = { v: 1 as const, sid: signed.sid, proposal: signed.envelope };
  const inquiry = pack('inquiry', signMessage(clusterId, requester.signer, 'inquiry', question));
  const body = wire.message(signed.sid, inquiry);
  await requester.deps.direct.send(victim.peerId, TOPICS.message, body);
}

const refusalsOf = ({ disk }: TestNode): number =>
  [...disk.keys()].filter((row) => /!r\/[0-9a-f]+$/.test(row)).length;

it('inquiries about fake sessions store at most 2,048 refusals per member, none for others', async () => {
  cluster = await TestCluster.start(2);
  const [victim, requester] = cluster.nodes as [TestNode, TestNode];
  const nonMember = await testSigner('stranger');
  for (let i = 0; i < 20; i++) await inquire(requester, victim, nonMember);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(refusalsOf(victim)).toBe(0);
  for (let i = 0; i < 2_100; i++) await inquire(requester, victim, requester.signer);
  await new Promise((resolve) => setTimeout(resolve, 500));
  expect(refusalsOf(victim)).toBe(2_048);
  // Other proposers can still create keys.
  await victim.party.createKey(
    { name: 'own', suite: 'ed25519', threshold: 2, parties: 2 },
    forever(),
  );
}, 60_000);

it('holders respond BUSY after 24 consecutive refreshes of a key by any requesters', async () => {
  cluster = await TestCluster.start(3);
  const [holder, other, requester] = cluster.nodes as [TestNode, TestNode, TestNode];
  await holder.party.createKey(
    { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 },
    forever(),
  );
  await keyEverywhere(cluster);
  const epochs = () => cluster.nodes.map(({ deps }) => deps.keyring.get('k').key.epoch);
  for (let i = 1; i <= 24; i++) {
    const { party } = i % 2 === 0 ? holder : other;
    await party.changeKey({ key: 'k' }, forever());
    await until('the epoch everywhere', () => epochs().every((epoch) => epoch === i));
  }
  await expect(holder.party.changeKey({ key: 'k' }, forever())).rejects.toThrow(
    'limit of 24 refreshes',
  );
  // The restart resets the requester's count, but the other holders keep their own.
  await cluster.kill(requester);
  await cluster.boot(requester);
  await expect(requester.party.changeKey({ key: 'k' }, forever())).rejects.toMatchObject({
    code: 'BUSY',
  });
  expect(epochs()).toEqual([24, 24, 24]);
}, 120_000);
