/** Tests that the readiness monitor detects disk and network failures, and their recovery. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { isSoftFailure } from '../../../src/node/readiness/checks.ts';
import { type ReadinessDeps, ReadinessMonitor } from '../../../src/node/readiness/monitor.ts';
import { memoryKeyValue, quietLogger, testClock } from '../../support/world.ts';

/** Sets up one of three persistent members. */
function host() {
  const clock = testClock();
  const connected = new Set(['ben', 'cyd']);
  const kinds: string[] = [];
  /** While set, writes block until it resolves. */
  let thaw: PromiseWithResolvers<void> | undefined;
  const free = { bytes: 1e9 };
  const disk: { error?: string } = {};
  const memory = memoryKeyValue();
  const root: KeyValue = {
    ...memory,
    sub: () => root,
    async put(key, value) {
      await thaw?.promise;
      await memory.put(key, value);
    },
  };
  const peers = () =>
    ['ben', 'cyd'].map((peerId) => ({ peerId, connected: connected.has(peerId), fresh: false }));
  const members = new Map(['ada', 'ben', 'cyd'].map((peer) => [peer, { role: 'persistent' }]));
  const node = { isRefusing: false, announcedReady: true };
  const announce = (): void => {
    const failures = monitor.failedChecks();
    kinds.push(failures.map((check) => check.with).join());
    node.announcedReady = failures.every(isSoftFailure) && !node.isRefusing;
  };
  const announcer = { isReady: () => node.announcedReady };
  const monitor = new ReadinessMonitor({
    store: {
      root,
      removal: () => undefined,
      writeError: () => disk.error,
      freeSpace: async () => ({ bytes: free.bytes, inodes: 1e6 }),
    },
    network: { peers, announcer, clockSkew: { ownErrorMs: () => 0 } },
    roster: { view: { members } },
    clock,
    log: quietLogger,
    isRefusing: () => node.isRefusing,
    announce,
  } as unknown as ReadinessDeps);
  monitor.start();
  return {
    disk,
    node,
    announce,
    connected,
    kinds,
    room: free,
    freeze() {
      thaw = Promise.withResolvers();
    },
    thaw() {
      thaw?.resolve();
      thaw = undefined;
    },
    /** Advances the clock, letting writes finish between seconds. */
    async pass(seconds: number) {
      for (let i = 0; i < seconds; i++) {
        clock.advance(1_000);
        await new Promise(setImmediate);
      }
    },
  };
}

it('detects a hanging disk and its recovery', async () => {
  const { freeze, thaw, pass, kinds } = host();
  await pass(60);
  freeze();
  await pass(45);
  expect(kinds).toEqual(['disk']);
  thaw();
  await pass(5);
  expect(kinds).toEqual(['disk', '']);
});

it('detects a full disk and its recovery', async () => {
  const { room: free, pass, kinds } = host();
  free.bytes = 0;
  await pass(12);
  free.bytes = 1e9;
  await pass(3);
  expect(kinds).toEqual(['disk', '']);
});

it('detects a network outage and its recovery', async () => {
  const { connected, pass, kinds } = host();
  connected.clear();
  await pass(40);
  expect(kinds).toEqual([]);
  await pass(10);
  expect(kinds).toEqual(['network']);
  connected.add('ben' as PeerId);
  await pass(2);
  expect(kinds).toEqual(['network', '']);
});

it('corrects the announcement of a failure that began and ended between two samples', async () => {
  const { disk, announce, pass, kinds } = host();
  disk.error = 'no space left on device';
  announce();
  delete disk.error;
  await pass(60);
  expect(kinds).toEqual(['disk', '']);
});

it('announces once when a refusal begins or ends without an event', async () => {
  const { node, pass, kinds } = host();
  for (const isRefusing of [true, false]) {
    node.isRefusing = isRefusing;
    await pass(1);
    expect(node.announcedReady).toBe(!isRefusing);
    await pass(60);
  }
  expect(kinds).toHaveLength(2);
});
