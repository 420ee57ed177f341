/** Tests DHT lookups of a member that is not connected, and background lookups. */
import { peerIdFromString } from '@libp2p/peer-id';
import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { internalsOf, NO_PATH } from '../../src/dht/kad/kad-internals.ts';
import { addMissingContacts, finderOf } from '../../src/net/peering/finder.ts';
import { bootstrapPeerOf, genesisOf, meshed, peerIdOf, TestNetwork, until } from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben', 'cyd']);

afterEach(async () => {
  vi.useRealTimers();
  await lab.close();
});

it('the DHT returns the new address of a member that moved, even hours later', async () => {
  const ada = await lab.start('ada', chain);
  const bootstrapPeers = [bootstrapPeerOf(ada)];
  const ben = await lab.start('ben', chain, { bootstrapPeers });
  const cyd = await lab.start('cyd', chain, { bootstrapPeers });
  await until('full mesh', () => meshed([ada, ben, cyd]));
  const { host } = ada.network;
  const finder = finderOf(host.services.dht);
  await until('the DHT knows both', () => finder.size() === 2);
  const moved = peerIdFromString(cyd.peerId);
  const old = multiaddr('/ip4/10.1.2.3/tcp/4750');
  const found = async (): Promise<readonly string[]> => {
    const signal = AbortSignal.timeout(10_000);
    const { multiaddrs } = await finder.findPeer(moved, { signal });
    return multiaddrs.map(String);
  };
  await host.peerStore.patch(moved, { multiaddrs: [old] });
  await until('ben announces', async () => (await found()).includes(bootstrapPeerOf(cyd).addr));
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 2 * 3_600_000 });
  expect(await found()).toContain(bootstrapPeerOf(cyd).addr);
});

// A bucket refresh sends hundreds of requests in a large cluster, and cannot add a contact: only
// connected members qualify. This version of kad-dht never starts it. If an upgrade does, disable it.
it('kad-dht does not refresh buckets', async () => {
  const ada = await lab.start('ada', chain);
  const refresh = Reflect.get(ada.network.host.services.dht, 'routingTableRefresh');
  const refreshes = vi.spyOn(Object.getPrototypeOf(refresh), 'refreshTable');
  onTestFinished(() => refreshes.mockRestore());
  const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
  await until('the DHT knows ada', () => finderOf(ben.network.host.services.dht).size() === 1);
  expect(refreshes).not.toHaveBeenCalled();
});

it('adds a member whose identify left no address in the peer store', async () => {
  const ada = await lab.start('ada', chain);
  const { dht, identify } = ada.network.host.services;
  const identified = vi.spyOn(identify, 'identify').mockResolvedValue({} as never);
  const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
  // A host's provider record lists its addresses, but a host that started earlier has sent it.
  vi.spyOn(ben.network.host.services.dht, 'provide').mockImplementation(async function* () {});
  await until('full mesh', () => meshed([ada, ben]));
  expect(identified).toHaveBeenCalled();
  await until('the DHT knows ben', () => finderOf(dht).size() === 1, 30_000);
});

it('a removed member leaves the routing table', async () => {
  const ada = await lab.start('ada', chain);
  const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
  const finder = finderOf(ada.network.host.services.dht);
  await until('the DHT knows ben', () => finder.size() === 1);
  await ada.roster.propose({ kind: 'remove', peer: ben.peerId, reason: 'removed' });
  await until('the DHT forgets ben', () => finder.size() === 0, 30_000);
});

it('adds a member that is missing from a table of more than 20 contacts', async () => {
  const [known, missing] = await Promise.all([peerIdOf('ben'), peerIdOf('cyd')]);
  const { dht } = (await lab.start('ada', chain)).network.host.services;
  const { routingTable } = internalsOf(dht);
  // Like the library, it lists only `count` contacts. `known` is the last of 40.
  const contacts = [...Array(39).fill(await peerIdOf('dee')), known].map((id) =>
    peerIdFromString(id),
  );
  vi.spyOn(routingTable, 'size', 'get').mockReturnValue(contacts.length);
  Object.assign(routingTable, {
    closestPeers: (_: Uint8Array, { count = 20 }) => contacts.slice(0, count),
  });
  const queued = vi.spyOn(routingTable, 'queueRoutingTableUpdate');
  addMissingContacts(dht, [known, missing]);
  expect(queued.mock.calls.map(([peer]) => String(peer))).toEqual([missing]);
});

it('sends DHT requests after the clock was set back by two hours', async () => {
  const ada = await lab.start('ada', chain);
  const { network } = internalsOf(ada.network.host.services.dht);
  const to = peerIdFromString(await peerIdOf('ben'));
  const send = async (): Promise<unknown> => {
    const options = { signal: AbortSignal.timeout(5_000), path: NO_PATH };
    const names: string[] = [];
    for await (const { name } of network.sendRequest(to, { type: 'PING' }, options))
      names.push(name);
    return names[0];
  };
  await send();
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 7_200_000);
  await send().finally(() => clock.mockRestore());
  expect(await send()).toBe('DIAL_PEER');
});
