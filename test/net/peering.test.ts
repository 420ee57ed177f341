/** Tests the peering shell with a fake libp2p host. */

import type { Multiaddr } from '@multiformats/multiaddr';
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { Peering, type PeeringDeps } from '../../src/net/peering/peering.ts';
import type { RosterView } from '../../src/roster/types.ts';
import { testSettings } from '../support/settings.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { quietLogger } from '../support/world.ts';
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
