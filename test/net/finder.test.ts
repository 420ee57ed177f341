/** Tests DHT lookups of a member that is not connected, and background lookups. */
import { peerIdFromString } from '@libp2p/peer-id';
import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { finderOf } from '../../src/net/peering/finder.ts';
import { bootstrapPeerOf, genesisOf, meshed, TestNetwork, until } from './support.ts';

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
