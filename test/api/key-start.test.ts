/** The owner's decision to retire a key cannot be undone through the group's socket. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { forever, keyEverywhere, TestCluster, until } from '../mpc/service/cluster.ts';
import { Harness } from './harness.ts';

let cluster: TestCluster;
let h: Harness;

beforeEach(async () => {
  cluster = await TestCluster.start(3, { consents: () => false });
  const { party } = cluster.node(0);
  const participants = cluster.nodes.map(({ peerId }) => peerId);
  await party.createKey({ name: 'old', suite: 'ed25519', threshold: 3, participants }, forever());
  await keyEverywhere(cluster);
  h = await Harness.withGroup();
  h.node.set('party', party);
});
afterEach(async () => {
  await h.stop();
  await cluster.stop();
});

async function post(client: 'owner' | 'group', action: string): Promise<number> {
  const socket = client === 'owner' ? h.path : h.groupPath;
  return (await h.call('POST', `/v1/keys/old/${action}`, undefined, {}, socket)).status;
}

/** The key's status, and this host's decision on its retirement. */
function state(): readonly unknown[] {
  const { status, changes } = cluster.node(0).party.key('old');
  return [status, changes?.[0]?.answer];
}

it('the group can undo `key stop`', async () => {
  expect(await post('owner', 'stop')).toBe(200);
  expect(await post('group', 'start')).toBe(200);
  expect(state()).toEqual(['active', undefined]);
});

it('only the owner can undo `key retire`', async () => {
  await cluster.node(0).party.retireKey({ key: 'old' });
  expect(await post('group', 'start')).toBe(403);
  expect(state()).toEqual(['retired', 'approved']);
  expect(await post('owner', 'start')).toBe(200);
  expect(state()[0]).toBe('active');
});

it('`key stop` does not turn another stop into one that the group can lift', async () => {
  const { party } = cluster.node(0);
  const { changes } = await party.retireKey({ key: 'old' });
  // With the approval withdrawn, only the recorded stop reason protects the key.
  await party.sessions.deny(changes?.[0]?.sessionId ?? '', 'not yet');
  expect(await post('group', 'stop')).toBe(200);
  expect(await post('group', 'start')).toBe(403);
  expect(state()[0]).toBe('retired');
});

it("the group cannot withdraw the owner's consent to another host's `key retire`", async () => {
  const { party } = cluster.node(0);
  await cluster.node(1).party.retireKey({ key: 'old' });
  await until('the request arrives', () => state()[1] === 'waiting');
  await party.sessions.approve(party.key('old').changes?.[0]?.sessionId ?? '');
  expect(await post('group', 'start')).toBe(403);
  expect(await post('group', 'stop')).toBe(200);
  expect(await post('group', 'start')).toBe(403);
  expect(state()).toEqual(['stopped', 'approved']);
});
