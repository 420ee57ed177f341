/** Tests when the generation of a decryption key has a commitment round. */
import { afterEach, expect, it } from 'vitest';
import type { TagSupport } from '../../../src/base/tags.ts';
import { unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { allTagsSupported } from '../../support/world.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/** What the host `viewer` knows about the tag of `host`. Node 0 proposes. */
type View = (viewer: string, host: number) => ReturnType<TagSupport['support']>;

async function start(view: View): Promise<void> {
  cluster = await TestCluster.start(4, {
    tags: (name) => ({
      ...allTagsSupported,
      support: (peer) =>
        view(
          name,
          cluster.nodes.findIndex(({ peerId }) => peerId === peer),
        ),
    }),
  });
}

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

const warned = (): readonly number[] =>
  cluster.nodes.flatMap(({ log }, i) =>
    log.some((line) => /^warn.*without a commitment round/.test(line)) ? i : [],
  );

it.each([
  ['tdh2', [0, 1, 2]],
  ['x25519', [0, 1, 2]],
  ['tdh2', [1, 2]],
])('K8: runs for a %s key on hosts %j, but not for its refresh', async (suite, holders) => {
  await start((_, host) => (host === 3 ? 'no' : 'yes'));
  expect((await create(suite, holders)).commitmentRound).toBe(true);
  expect([committers(), warned()]).toEqual([holders.length, []]);
  await keyEverywhere(cluster);
  cluster.net.frames.length = 0;
  const refreshed = await cluster.node(1).party.changeKey({ key: 'vault' }, forever());
  expect([refreshed.epoch, refreshed.commitmentRound, committers()]).toEqual([1, true, 0]);
});

it('is still reported after refreshes have compacted the certificate', async () => {
  await start(() => 'yes');
  await create();
  await keyEverywhere(cluster);
  const views = () => cluster.nodes.slice(0, 3).map(({ party }) => party.key('vault'));
  for (let epoch = 1; epoch <= 3; epoch++) {
    await cluster.node(0).party.changeKey({ key: 'vault' }, forever());
    await until('the refresh', () => views().every((key) => key.epoch === epoch));
  }
  expect(views().map((key) => key.commitmentRound)).toEqual([true, true, true]);
});

it.each(['no', 'unknown'] as const)(
  'follows the proposal if the holders see support: %s',
  async (support) => {
    await start((viewer) => (viewer === 'node0' ? 'yes' : support));
    await create();
    expect(committers()).toBe(3);
  },
);

it('runs after an enrollment, even if an announcement is late', async () => {
  let lookups = 0;
  await start(() => (lookups++ < 10 ? 'unknown' : 'yes'));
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

it.each([
  ['a holder', 3],
  ['a proposer without a share', 0],
])('is omitted with a warning if %s lacks the tag', async (_, old) => {
  await start((_viewer, host) => (host === old ? 'no' : 'yes'));
  expect((await create('tdh2', [1, 2, 3])).commitmentRound).toBe(false);
  expect([committers(), warned()]).toEqual([0, [0, 1, 2, 3]]);
});

it('cannot be omitted if all hosts have the tag', async () => {
  await start((viewer) => (viewer === 'node0' ? 'no' : 'yes'));
  await expect(create()).rejects.toThrow('omits the commitment round');
});

it.each([
  ['the proposer', 'node0'],
  ['a holder', 'node1'],
])('is not omitted while %s lacks an announcement', async (_, uninformed) => {
  await start((viewer, host) => (host !== 2 ? 'yes' : viewer === uninformed ? 'unknown' : 'no'));
  await expect(create()).rejects.toMatchObject({
    code: 'BUSY',
    message: expect.stringContaining(`version of ${cluster.node(2).peerId} is not known`),
  });
});

it.each([
  ['the proposer', 'node0'],
  ['a holder', 'node1'],
])('%s waits for a late announcement', async (_, uninformed) => {
  let lookups = 0;
  await start((viewer, host) => {
    if (host !== 2) return 'yes';
    return viewer === uninformed && lookups++ < 10 ? 'unknown' : 'no';
  });
  expect((await create()).commitmentRound).toBe(false);
});

it('a FROST key needs neither the round nor announcements', async () => {
  await start(() => 'unknown');
  expect(await create('ed25519')).not.toHaveProperty('commitmentRound');
  expect(committers()).toBe(0);
});
