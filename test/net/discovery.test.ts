/** Tests peer discovery with each source and backend, using a fake clock and DHT. */

import { setImmediate } from 'node:timers/promises';
import { peerIdFromString } from '@libp2p/peer-id';
import { multiaddr } from '@multiformats/multiaddr';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { Backend } from '../../src/base/switch.ts';
import { Discovery, type Finder } from '../../src/net/peering/discovery.ts';
import type { RosterView } from '../../src/roster/types.ts';
import { testSettings } from '../support/settings.ts';
import { memoryKeyValue, quietLogger, type TestClock, testClock } from '../support/world.ts';
import { peerIdOf, sleep } from './support.ts';

const [ada, ben, cyd] = (await Promise.all(['ada', 'ben', 'cyd'].map(peerIdOf))) as [
  PeerId,
  PeerId,
  PeerId,
];
const at = (n: number): string => `/ip4/10.0.0.${n}/tcp/4750`;

/**
 * Ada's discovery with a roster of three and the `others`, a fake clock and a fake DHT that contains `inDht`.
 */
function world(inDht: ReadonlyMap<PeerId, string> = new Map(), others: readonly PeerId[] = []) {
  const clock: TestClock = testClock();
  const found: [PeerId, boolean][] = [];
  const requested: string[] = [];
  const members = new Map([ada, ben, cyd, ...others].map((peerId) => [peerId, { peerId }]));
  const view = {
    clusterId: 'ab'.repeat(32),
    members,
    formerMembers: new Map(),
    statusOf: (peer: PeerId) => (members.has(peer) ? 'member' : 'stranger'),
  } as unknown as RosterView;
  const store = memoryKeyValue();
  const provided: number[] = [];
  const finder: Finder = {
    size: () => inDht.size,
    async findPeer(peer) {
      requested.push(peer.toString());
      const addr = inDht.get(peer.toString() as PeerId);
      if (addr === undefined) throw new Error('not found');
      return { id: peer, multiaddrs: [multiaddr(addr)] };
    },
    provide: async () => void provided.push(clock.now()),
    async *findProviders() {
      for (const [peer, addr] of inDht) {
        yield { id: peerIdFromString(peer), multiaddrs: [multiaddr(addr)] };
      }
    },
  };
  const connected = new Set<PeerId>();
  const changes: string[] = [];
  const make = (discoveryBackend: Backend = 'hybrid'): Discovery =>
    new Discovery({
      self: ada,
      settings: testSettings({ discoveryBackend, fallbackThresholdErrors: 2 }),
      clock,
      log: quietLogger,
      roster: () => view,
      isConnected: (peer) => connected.has(peer),
      finder,
      store,
      onPeerFound: (peer, fresh) => void found.push([peer, fresh]),
      changed: (change) => void changes.push(change),
    });
  const advance = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 1_500) {
      clock.advance(1_500);
      await setImmediate();
    }
  };
  return {
    clock,
    advance,
    provided,
    found,
    asked: requested,
    store,
    connected,
    changes,
    make,
    members,
  };
}

describe('discovery', () => {
  it('searches the DHT for missing members shortly after the start and at the next refresh', async () => {
    const w = world(new Map([[ben, at(2)]]));
    w.connected.add(cyd);
    const discovery = w.make();
    await discovery.start();
    w.clock.advance(1_500);
    await sleep(20);
    expect(w.asked).toEqual([ben]);
    expect(discovery.addressBook.addrs(ben)).toEqual([at(2)]);
    expect(discovery.addressBook.sources(ben)).toEqual(['dht']);
    expect(w.found[0]).toEqual([ben, false]);
    w.clock.advance(30_000);
    await sleep(20);
    expect(w.asked).toEqual([ben, ben]);
    await discovery.stop();
    w.clock.advance(300_000);
    await sleep(20);
    expect(w.asked).toEqual([ben, ben]);
  });

  it('makes no lookups if all members are connected or the routing table is empty', async () => {
    const quiet = world(new Map([[ben, at(2)]]));
    quiet.connected.add(ben).add(cyd);
    const alone = world();
    for (const w of [quiet, alone]) {
      const discovery = w.make();
      await discovery.start();
      w.clock.advance(60_000);
      await sleep(20);
      expect(w.asked).toEqual([]);
      await discovery.stop();
    }
  });

  it('keeps going when a DHT lookup fails', async () => {
    const w = world(new Map([[cyd, at(3)]]));
    const discovery = w.make();
    await discovery.start();
    w.clock.advance(1_500);
    await sleep(20);
    expect(w.asked.sort()).toEqual([ben, cyd].sort());
    discovery.record('mdns', ben, [at(2)]);
    expect(discovery.addressBook.addrs(ben)).toEqual([at(2)]);
    await discovery.stop();
  });

  it('persists the addresses of members across a restart, but not of non-members', async () => {
    const w = world();
    const first = w.make();
    await first.start();
    first.record('announce', ben, [at(2)]);
    first.record('mdns', 'stranger' as PeerId, [at(9)]);
    await first.stop();
    const second = w.make();
    await second.start();
    expect(second.addressBook.addrs(ben)).toEqual([at(2)]);
    expect(second.addressBook.peers()).toEqual([ben]);
    expect(w.found.at(-1)).toEqual([ben, true]);
    await second.stop();
  });

  it('remembers the address of a host if it crashes right after a slow admission', async () => {
    const w = world();
    w.members.delete(ben);
    const crashed = w.make();
    await crashed.start();
    crashed.record(undefined, ben, [at(2)]);
    await w.advance(3_000);
    w.members.set(ben, { peerId: ben });
    crashed.membersChanged();
    await w.advance(0);
    const restarted = w.make();
    await restarted.start();
    expect(restarted.addressBook.addrs(ben)).toEqual([at(2)]);
    await Promise.all([crashed.stop(), restarted.stop()]);
  });

  it('starts even if the stored addresses are corrupt', async () => {
    for (const bytes of [new Uint8Array([1, 2, 3]), encode([{ peer: 'x', addrs: [] }])]) {
      const w = world();
      await w.store.put('addresses', bytes);
      const discovery = w.make();
      await discovery.start();
      expect(discovery.addressBook.peers()).toEqual([]);
      await discovery.stop();
    }
  });

  it('ignores its own addresses', async () => {
    const w = world();
    const discovery = w.make();
    discovery.record('mdns', ada, [at(1)]);
    expect(discovery.addressBook.peers()).toEqual([]);
    expect(w.found).toEqual([]);
  });
});

describe('an offline member', () => {
  const HOUR = 3_600_000;

  it('is looked up with back-off, which another missing member resets', async () => {
    const w = world(new Map([[cyd, at(3)]]));
    w.connected.add(cyd);
    const discovery = w.make();
    await discovery.start();
    await w.advance(HOUR);
    // After 0, 0.5, 1.5, 3.5 and 7.5 minutes, and then every 8 minutes.
    expect(w.asked).toHaveLength(11);
    expect(discovery.failure).toBeUndefined();
    w.connected.clear();
    await w.advance(30_000);
    expect(w.asked.slice(11)).toEqual([ben, cyd]);
    await discovery.stop();
  });

  it('is looked up in a large cluster only by a host without a majority', async () => {
    const others = await Promise.all(['dov', 'eve', 'fay', 'gus'].map(peerIdOf));
    const w = world(new Map([[cyd, at(3)]]), others);
    for (const peer of others.slice(1)) w.connected.add(peer);
    const discovery = w.make();
    await discovery.start();
    await w.advance(HOUR);
    expect([w.asked, discovery.failure]).toEqual([[], undefined]);
    w.connected.delete(others[1]!);
    await w.advance(30_000);
    expect(w.asked).toHaveLength(4);
    await discovery.stop();
  });
});

it('a host of a large cluster publishes its provider record after a burst of joins', async () => {
  const w = world(new Map([[cyd, at(3)]]), await Promise.all(['dov', 'eve', 'fay'].map(peerIdOf)));
  const discovery = w.make();
  await discovery.start();
  for (let join = 0; join < 5; join++) {
    await w.advance(15_000);
    discovery.membersChanged();
  }
  expect(w.provided).toHaveLength(0);
  await w.advance(120_000);
  expect(w.provided).toHaveLength(1);
  await discovery.stop();
});

const set = (discovery: Discovery, backend: Backend) =>
  discovery.choice.apply({ kind: 'set', choice: { backend, percent: 100 } });
const sources = ['mdns', 'dht', 'announce', 'bootstrap', undefined] as const;

describe('discovery backends', () => {
  it('local: uses only bootstrap peers, connected peers and stored addresses', async () => {
    const w = world(new Map([[ben, at(2)]]));
    const earlier = w.make();
    earlier.record('announce', cyd, [at(3)]);
    await earlier.stop();
    w.found.length = 0;
    const discovery = w.make('mock');
    await discovery.start();
    expect(discovery.addressBook.addrs(cyd)).toEqual([at(3)]);
    for (const [n, source] of sources.entries()) discovery.record(source, ben, [at(20 + n)]);
    expect(discovery.addressBook.addrs(ben)).toEqual([at(24), at(23)]);
    w.found.length = 0;
    w.clock.advance(1_500);
    await sleep(20);
    expect(w.asked).toEqual([]);
    // Missing members are dialled at their known addresses.
    expect(w.found).toEqual([
      [ben, true],
      [cyd, true],
    ]);
    const { mock_requests, real_requests } = discovery.meter.metrics();
    expect([mock_requests, real_requests]).toEqual([1, 0]);
    expect(discovery.failure).toBeUndefined();
    await discovery.stop();
  });

  it('real: uses the live sources and ignores stored addresses', async () => {
    const w = world(new Map([[ben, at(2)]]));
    const earlier = w.make();
    earlier.record('announce', cyd, [at(3)]);
    await earlier.stop();
    const discovery = w.make('real');
    await discovery.start();
    expect(discovery.addressBook.addrs(cyd)).toEqual([]);
    for (const [n, source] of sources.entries()) discovery.record(source, ben, [at(20 + n)]);
    expect(discovery.addressBook.addrs(ben)).toHaveLength(5);
    w.clock.advance(1_500);
    await sleep(20);
    expect(w.asked).toEqual([ben, cyd]);
    expect(discovery.meter.metrics()).toMatchObject({ real_requests: 1, mock_requests: 0 });
    await discovery.stop();
  });

  it("dial an invitation's address at once, without counting it as a live source", async () => {
    for (const backend of ['mock', 'real', 'hybrid'] as const) {
      const w = world();
      const discovery = w.make(backend);
      await discovery.start();
      discovery.record(undefined, ben, [at(2)]);
      for (const ms of [1_500, 30_000]) {
        w.clock.advance(ms);
        await sleep(5);
      }
      const { failure } = discovery;
      expect(failure === undefined, backend).toBe(backend === 'mock');
      w.found.length = 0;
      discovery.record('token', ben, [at(2)]);
      expect(w.found).toEqual([[ben, true]]);
      expect(discovery.addressBook.sources(ben)).toEqual(['token']);
      expect(discovery.failure).toBe(failure);
      await discovery.stop();
    }
  });

  it('real: reports a failure and does not fall back', async () => {
    const w = world();
    const discovery = w.make('real');
    await discovery.start();
    discovery.record(undefined, ben, [at(2)]);
    w.found.length = 0;
    for (const ms of [1_500, 30_000]) {
      w.clock.advance(ms);
      await sleep(5);
    }
    expect(discovery.failure).toContain('cannot find 2 hosts');
    expect([w.found, w.changes]).toEqual([[], []]);
    expect(discovery.meter.metrics()).toMatchObject({ real_requests: 2, error_rate_real: 1 });
    await discovery.stop();
  });

  it('hybrid: falls back when the live sources are silent, and recovers on the first report', async () => {
    const w = world();
    const discovery = w.make();
    await discovery.start();
    discovery.record(undefined, ben, [at(2)]);
    w.found.length = 0;
    w.clock.advance(1_500);
    await sleep(5);
    expect([discovery.hybridBackend, w.found]).toEqual(['real', []]);
    w.clock.advance(30_000);
    await sleep(5);
    expect([discovery.hybridBackend, w.changes]).toEqual(['mock', ['fallback']]);
    expect(w.found).toEqual([[ben, true]]);
    // After the fallback it searches every 2 s.
    w.clock.advance(2_000);
    await sleep(5);
    expect(w.found).toHaveLength(2);
    discovery.record('mdns', cyd, [at(3)]);
    expect([discovery.hybridBackend, w.changes]).toEqual(['real', ['fallback', 'recovery']]);
    expect(discovery.failure).toBeUndefined();
    expect(discovery.meter.metrics()).toMatchObject({ fallback_events: 1, recovery_events: 1 });
    await discovery.stop();
  });

  it('hybrid: also recovers when no member is missing', async () => {
    const w = world();
    const discovery = w.make();
    await discovery.start();
    for (const ms of [1_500, 30_000]) {
      w.clock.advance(ms);
      await sleep(5);
    }
    expect(w.changes).toEqual(['fallback']);
    w.connected.add(ben).add(cyd);
    w.clock.advance(2_000);
    await sleep(5);
    expect(w.changes).toEqual(['fallback', 'recovery']);
    await discovery.stop();
  });

  it('can be switched at run time, and a running search finishes on its original backend', async () => {
    const w = world(new Map([[ben, at(2)]]));
    const discovery = w.make('mock');
    await discovery.start();
    set(discovery, 'real');
    w.clock.advance(50);
    // The search is already running, so its results still count.
    discovery.choice.apply({ kind: 'isolate' });
    await sleep(20);
    expect(w.asked).toEqual([ben, cyd]);
    expect(discovery.addressBook.addrs(ben)).toEqual([at(2)]);
    discovery.record('announce', cyd, [at(3)]);
    expect(discovery.addressBook.addrs(cyd)).toEqual([]);
    // The next search follows shortly and uses the local backend.
    w.clock.advance(50);
    await sleep(20);
    expect(w.asked).toEqual([ben, cyd]);
    discovery.choice.apply({ kind: 'rollback' });
    w.clock.advance(50);
    await sleep(20);
    expect(w.asked).toEqual([ben, cyd, ben, cyd]);
    await discovery.stop();
    set(discovery, 'hybrid');
    w.clock.advance(60_000);
    await sleep(20);
    expect(w.asked).toHaveLength(4);
  });

  it('load the stored addresses once when switching away from real', async () => {
    const w = world();
    const earlier = w.make();
    earlier.record('announce', cyd, [at(3)]);
    await earlier.stop();
    const discovery = w.make('real');
    await discovery.start();
    set(discovery, 'hybrid');
    await sleep(5);
    expect(discovery.addressBook.addrs(cyd)).toEqual([at(3)]);
    await discovery.stop();
  });
});
