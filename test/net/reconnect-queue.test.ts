/** Tests that libp2p's own redials are off, which depends on its private fields. */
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
  const [first, second] = await Promise.all(['ben', 'cyd'].map(peerIdOf));
  const disconnect = async (id: string): Promise<void> => {
    const peer = peerIdFromString(id);
    await host.peerStore.merge(peer, { tags: { [KEEP_ALIVE]: {} } });
    events.safeDispatchEvent('peer:disconnect', { detail: peer });
  };
  await disconnect(first!);
  // The second disconnect shows that a running queue would have dialed by now.
  connectionManager.reconnectQueue.start();
  await disconnect(second!);
  await until('the queue dials', () => dial.mock.calls.length > 0);
  expect(dial.mock.calls.map(([peer]) => String(peer))).toEqual([second]);
});
