/** Tests the peering shell with a fake libp2p host. */

import { peerIdFromString } from '@libp2p/peer-id';
import type { Multiaddr } from '@multiformats/multiaddr';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Peering, type PeeringDeps } from '../../src/net/peering/peering.ts';
import type { RosterView } from '../../src/roster/types.ts';
import { testSettings } from '../support/settings.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger, testClock } from '../support/world.ts';
import { peerIdOf, until } from './support.ts';

it('increases the timeout of a slow relayed dial on each attempt', async () => {
  const [self, relay, far] = (await Promise.all(['ada', 'ben', 'cyd'].map(peerIdOf))) as PeerId[];
  const took: number[] = [];
  const dial = (_: Multiaddr, { signal }: { readonly signal?: AbortSignal }): Promise<never> =>
    new Promise((_resolve, reject) => {
      const since = performance.now();
      signal?.addEventListener('abort', () => {
        took.push(performance.now() - since);
        reject(signal.reason);
      });
    });
  const view = { members: new Map([[far, {}]]), statusOf: () => 'member' };
  const peering = new Peering({ self: self as PeerId, bootstrapPeers: [] }, {
    host: {
      dial,
      getConnections: () => [],
      addEventListener: () => undefined,
      removeEventListener: () => undefined,
    },
    clock: steadyClock,
    log: quietLogger,
    settings: testSettings(),
    jitter: () => 0,
    isJoining: () => false,
    isCleared: () => true,
    wasRefused: () => false,
    roster: () => view as unknown as RosterView,
    addrs: () => ({ proven: [], claimed: [] }),
    relayAddresses: () => [`/p2p/${relay}/p2p-circuit/p2p/${far}`],
    isOwn: () => false,
    onBootstrapPeer: () => undefined,
    evict: async () => undefined,
  } satisfies PeeringDeps);
  await peering.start();
  await until('two attempts', () => took.length === 2);
  await peering.stop();
  expect(took[1]).toBeGreaterThan(1.5 * (took[0] ?? 0));
});

it.each([
  ['keeps a direct connection over a simultaneous relayed one', 1_000, 'direct', 0],
  ['replaces a direct connection if the peer redials through a relay', 60_000, 'relayed', 1],
])('%s', async (_, laterMs, kept, redials) => {
  const ids = await Promise.all(['ada', 'ben'].map(peerIdOf));
  const [self, peer] = ids.sort() as [PeerId, PeerId];
  const clock = testClock();
  const open = new Map<string, object>();
  const dialed: Multiaddr[] = [];
  const host = Object.assign(new EventTarget(), {
    getConnections: () => [...open.values()],
    dial: (addr: Multiaddr) => new Promise(() => dialed.push(addr)),
  });
  const connect = (id: string) => {
    const detail = {
      id,
      direct: id === 'direct',
      direction: 'inbound',
      status: 'open',
      remotePeer: peerIdFromString(peer),
      timeline: { open: clock.now() },
      async close() {
        open.delete(id);
        host.dispatchEvent(new CustomEvent('connection:close', { detail }));
      },
    };
    open.set(id, detail);
    host.dispatchEvent(new CustomEvent('connection:open', { detail }));
  };
  const peering = new Peering({ self, bootstrapPeers: [] }, {
    host,
    clock,
    log: quietLogger,
    jitter: () => 0,
    roster: () => ({ members: new Map([[peer, {}]]), statusOf: () => 'member' }),
    addrs: () => ({ proven: ['/ip4/192.0.2.1/tcp/4750'], claimed: [] }),
    isOwn: () => false,
    isCleared: () => true,
    wasRefused: () => false,
  } as unknown as PeeringDeps);
  await peering.start();
  connect('direct');
  dialed.length = 0;
  clock.advance(laterMs);
  connect('relayed');
  clock.advance(1_000);
  expect([...open.keys()]).toEqual([kept]);
  expect(dialed).toHaveLength(redials);
});
