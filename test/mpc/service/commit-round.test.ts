/** Tests when the generation of a decryption key has a commitment round. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { planKey } from '../../../src/mpc/protocols/dkg/plan-key.ts';
import { signPlan } from '../../../src/mpc/runtime/plan.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

beforeEach(async () => {
  cluster = await TestCluster.start(4);
});

const KEY = { name: 'vault', suite: 'tdh2', threshold: 2 };

function create(suite = 'tdh2', holders = [0, 1, 2]) {
  const participants = holders.map((i) => cluster.node(i).peerId);
  return cluster.node(0).party.createKey({ ...KEY, suite, participants }, forever());
}

/** The number of hosts that sent a hash. */
const committers = (): number =>
  new Set(
    cluster.net.frames
      .filter(({ topic }) => topic === TOPICS.message)
      .filter(({ body }) => unpack(wire.readMessage(body).envelope).kind === 'commit')
      .map(({ from }) => from),
  ).size;

it.each([
  ['tdh2', [0, 1, 2]],
  ['x25519', [0, 1, 2]],
  ['tdh2', [1, 2]],
])('K8: runs for a %s key on hosts %j, but not for its refresh', async (suite, holders) => {
  expect((await create(suite, holders)).commitmentRound).toBe(true);
  expect(committers()).toBe(holders.length);
  await keyEverywhere(cluster);
  cluster.net.frames.length = 0;
  const refreshed = await cluster.node(1).party.changeKey({ key: 'vault' }, forever());
  expect([refreshed.epoch, refreshed.commitmentRound, committers()]).toEqual([1, true, 0]);
});

it('is still reported after refreshes have compacted the certificate', async () => {
  await create();
  await keyEverywhere(cluster);
  const views = () => cluster.nodes.slice(0, 3).map(({ party }) => party.key('vault'));
  for (let epoch = 1; epoch <= 3; epoch++) {
    await cluster.node(0).party.changeKey({ key: 'vault' }, forever());
    await until('the refresh', () => views().every((key) => key.epoch === epoch));
  }
  expect(views().map((key) => key.commitmentRound)).toEqual([true, true, true]);
});

it('runs after an enrollment', async () => {
  const { party } = cluster.node(0);
  cluster.discoveryError = 'multicast is blocked';
  for (const { peerId } of cluster.nodes.slice(1))
    cluster.unavailable.set(peerId, { fresh: false });
  cluster.sighted = (by) => cluster.unavailable.delete(by);
  const created = party.createKey({ ...KEY, parties: 2 }, forever());
  await until('the enrollment', () => party.enrollments().length > 0);
  await cluster.node(1).party.enroll(party.enrollments()[0]!.token, forever());
  expect([(await created).commitmentRound, committers()]).toEqual([true, 2]);
});

it('K8: cannot be omitted by the proposer', async () => {
  const [{ party, deps }, holder] = [cluster.node(0), cluster.node(1)];
  const request = { ...KEY, participants: [cluster.node(0).peerId, holder.peerId] };
  const { proposal } = planKey(request, () => false, party.kinds.sign.context.options, deps).signed;
  // The flags of a proposal are in its nonce.
  const { body } = signPlan({ ...proposal, nonce: new Uint8Array(16) }, proposal.parties, deps);
  const response = await deps.direct.request(holder.peerId, TOPICS.propose, wire.propose(body));
  expect(wire.readProposeResponse(response)?.message).toContain('omits the commitment round');
});

it('a FROST key does not need the round', async () => {
  expect(await create('ed25519')).not.toHaveProperty('commitmentRound');
  expect(committers()).toBe(0);
});
