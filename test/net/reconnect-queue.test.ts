/** Tests that libp2p's own redials are off. */
import { KEEP_ALIVE } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { afterEach, expect, it, vi } from 'vitest';
import { genesisOf, peerIdOf, TestNetwork, until } from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
afterEach(() => lab.close());

it('libp2p does not redial a peer that it wants to keep connected', async () => {
  const { host } = (await lab.start('ada', await lab.entries('ada', []))).network;
  const { connectionManager, events } = Reflect.get(host, 'components');
  const dial = vi.spyOn(connectionManager, 'openConnection').mockResolvedValue(undefined);
  const peer = peerIdFromString(await peerIdOf('ben'));
  await host.peerStore.merge(peer, { tags: { [KEEP_ALIVE]: {} } });
  events.safeDispatchEvent('peer:disconnect', { detail: peer });
  const { queue } = connectionManager.reconnectQueue;
  await until('libp2p wants to redial', () => queue.size > 0 || dial.mock.calls.length > 0);
  expect([queue.running, dial.mock.calls]).toEqual([0, []]);
});
