/** Counts the messages that a join and an offline host cause among twelve real network layers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import type { TracedFrame } from '../../src/net/direct/trace.ts';
import { finderOf } from '../../src/net/peering/finder.ts';
import { entriesFrom } from '../../src/roster/chain.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  invite,
  meshed,
  type Node,
  sleep,
  TestNetwork,
  until,
} from './support.ts';

const HOSTS = 12;
const SETTINGS = { discoveryRefreshMs: 500 };
const names = Array.from({ length: HOSTS - 2 }, (_, i) => `host-${i}`);
const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', names);

afterAll(() => lab.close());

/** Counts Kademlia requests until the test ends. */
function countRequests(nodes: readonly Node[]): () => number {
  const spies = nodes.flatMap(({ network }) =>
    ['sendRequest', 'sendMessage'].map((method) =>
      vi.spyOn(Reflect.get(network.host.services.dht, 'network'), method),
    ),
  );
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  return () => spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
}

/** Whether all hosts are connected, in each other's routing tables, and known to be up to date. */
const isSettled = (nodes: readonly Node[], epoch: number): boolean =>
  meshed(nodes) &&
  nodes.every(
    ({ network }) =>
      finderOf(network.host.services.dht).size() === nodes.length - 1 &&
      network.peers().every(({ position }) => position?.rosterEpoch === epoch),
  );

it('the twelfth host costs O(n) messages, none while it is offline, and may return elsewhere', async () => {
  const ada = await lab.start('ada', chain, SETTINGS);
  const members = [ada];
  for (const name of names) {
    members.push(
      await lab.start(name, chain, { ...SETTINGS, bootstrapPeers: [bootstrapPeerOf(ada)] }),
    );
    await until(`${name} is connected`, () => meshed(members));
  }
  await until('eleven hosts', () => isSettled(members, chain.length));
  await sleep(1_000);

  let announcements = 0;
  const onFrame = (frame: unknown): void => {
    if ((frame as TracedFrame).topic === 'announce/sync') announcements++;
  };
  subscribe('bzzz.direct.frame', onFrame);
  onTestFinished(() => void unsubscribe('bzzz.direct.frame', onFrame));
  const newcomer = await lab.make('new', [], { ...SETTINGS, invitation: await invite(ada) });
  const requests = countRequests([...members, newcomer]);
  await newcomer.network.start();
  await until('twelve hosts', () => isSettled([...members, newcomer], chain.length + 1));
  // Longer than the batching of announcements and roster updates.
  await sleep(2_000);
  expect(announcements).toBeLessThanOrEqual(6 * HOSTS);
  expect(requests()).toBeLessThanOrEqual(300);

  await newcomer.network.stop();
  // Members look only for a host whose announcement has expired.
  for (const { network } of members) {
    const latest = network.announcer.latest.bind(network.announcer);
    const spy = vi.spyOn(network.announcer, 'latest').mockImplementation((peer) => {
      const found = latest(peer);
      return found && peer === newcomer.peerId ? { ...found, fresh: false } : found;
    });
    onTestFinished(() => spy.mockRestore());
  }
  const lookups = members.map(({ network }) => vi.spyOn(network.host.services.dht, 'findPeer'));
  await sleep(2_000);
  expect(lookups.flatMap((spy) => spy.mock.calls)).toHaveLength(0);

  // It has a new port, and knows the address of only one member.
  const returned = await lab.start('new', entriesFrom(ada.roster.chain, 1), {
    ...SETTINGS,
    boot: 2,
    bootstrapPeers: [bootstrapPeerOf(ada)],
  });
  await until('it is back', () => meshed([...members, returned]));
}, 240_000);
