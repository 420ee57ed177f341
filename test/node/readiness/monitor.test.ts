/** Tests that the readiness monitor detects disk and network failures, and their recovery. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { pause } from '../../../src/base/pause.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { isSoftFailure } from '../../../src/node/readiness/checks.ts';
import { type ReadinessDeps, ReadinessMonitor } from '../../../src/node/readiness/monitor.ts';
import { WriteWatchdog } from '../../../src/storage/write-watchdog.ts';
import { memoryKeyValue, quietLogger, testClock } from '../../support/world.ts';

/** Sets up one of three persistent members. */
function host() {
  const clock = testClock();
  const connected = new Set(['ben', 'cyd']);
  const kinds: string[] = [];
  /** While set, writes block until it resolves. */
  let thaw: PromiseWithResolvers<void> | undefined;
  const free = { bytes: 1e9 };
  const disk: { error?: string; writeMs?: number } = {};
  const writes = new WriteWatchdog();
  /** The peers that announce a stalled disk. */
  const stalled = new Set<string>();
  const memory = memoryKeyValue();
  const delay = async (ms: number | undefined) => ms && pause(clock, ms);
  const root: KeyValue = {
    ...memory,
    sub: () => root,
    async put(key, value) {
      await writes.track(thaw?.promise ?? delay(disk.writeMs));
      await memory.put(key, value);
    },
  };
  const peers = () =>
    ['ben', 'cyd'].map((peerId) => ({
      peerId,
      connected: connected.has(peerId),
      fresh: false,
      announcement: { partyReady: true, disk: stalled.has(peerId) ? 'stalled' : undefined },
    }));
  const members = new Map(
    ['ada', 'ben', 'cyd'].map((peer) => [peer, { peerId: peer, role: 'persistent' }]),
  );
  const node = { isRefusing: false, announcedReady: true, abstains: false };
  const announce = (): void => {
    const failures = monitor.failedChecks();
    kinds.push(failures.map((check) => check.with).join());
    node.announcedReady = failures.every(isSoftFailure) && !node.isRefusing;
  };
  const announcer = { isReady: () => node.announcedReady };
  const monitor = new ReadinessMonitor({
    store: {
      root,
      writes,
      removal: () => undefined,
      writeError: () => disk.error,
      freeSpace: async () => ({ bytes: free.bytes, inodes: 1e6 }),
    },
    network: { peers, announcer, clockSkew: { ownErrorMs: () => 0 } },
    roster: { view: { members, voters: [...members.keys()] } },
    clock,
    log: quietLogger,
    isRefusing: () => node.isRefusing,
    announce,
    abstain(reason: unknown) {
      node.abstains = reason !== undefined;
    },
  } as unknown as ReadinessDeps);
  monitor.start();
  return {
    monitor,
    writes,
    clock,
    stalled,
    write: () => void root.put('key', Uint8Array.of(1)),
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

it('detects a hanging disk on an idle host, and its recovery', async () => {
  const { freeze, thaw, pass, kinds } = host();
  await pass(60);
  freeze();
  await pass(45);
  expect(kinds).toEqual(['slow', 'disk']);
  thaw();
  await pass(5);
  expect(kinds).toEqual(['slow', 'disk', '']);
});

describe('P5: a stalled disk', () => {
  it('makes a redundant host withdraw in stages, and return by itself', async () => {
    const { monitor, writes, node, freeze, thaw, write, pass } = host();
    const { stall } = monitor;
    let recoveries = 0;
    writes.onRecovered(() => recoveries++);
    const declined = () =>
      (['versions/claim', 'mpc/propose', 'versions/get'] as const).filter((topic) =>
        stall.refusalOf(topic),
      );
    await pass(1);
    freeze();
    write();
    await pass(3);
    expect(monitor.diskProblem).toBeUndefined();
    await pass(1);
    expect([monitor.diskProblem, node.announcedReady, declined()]).toEqual(['stalled', true, []]);
    await pass(1);
    expect(node).toMatchObject({ announcedReady: false, abstains: true });
    expect([declined(), writes.refusal()]).toEqual([['versions/claim'], undefined]);
    await pass(3);
    expect(declined()).toEqual(['versions/claim', 'mpc/propose']);
    expect(writes.refusal()).toMatchObject({ code: 'DISK_FAILED' });
    thaw();
    await pass(5);
    expect(node).toMatchObject({ announcedReady: true, abstains: false });
    expect([monitor.diskProblem, declined(), recoveries]).toEqual([undefined, [], 1]);
  });

  it('does not return after each write that takes seconds', async () => {
    const { disk, write, pass, kinds } = host();
    await pass(1);
    disk.writeMs = 5_000;
    write();
    await pass(120);
    expect(kinds).toEqual(['slow', 'disk']);
  });

  it.each(['stalled', 'offline'])('keeps serving while another host is %s', async (other) => {
    const { monitor, node, disk, stalled, connected, write, pass } = host();
    if (other === 'stalled') stalled.add('ben');
    else connected.delete('ben');
    disk.writeMs = 9_000;
    write();
    for (let i = 0; i < 40; i++) {
      await pass(1);
      expect(node).toMatchObject({ announcedReady: true, abstains: false });
      expect(monitor.stall).toMatchObject({ isAside: false, isHung: false });
    }
    expect(monitor.diskProblem).toBe('stalled');
  });

  it('fails waiting requests in the end, even if the host is needed', async () => {
    const { monitor, connected, freeze, write, pass } = host();
    connected.delete('ben');
    freeze();
    write();
    const waiting = monitor.stall.bound(new Promise(() => {})).catch((error: unknown) => error);
    await pass(32);
    expect(await waiting).toMatchObject({ code: 'DISK_FAILED' });
  });

  it('is not inferred from a busy disk, on which writes queue but complete', async () => {
    const { writes, clock, pass, kinds } = host();
    for (let i = 1; i <= 9; i++) void writes.track(pause(clock, i * 1_000));
    await pass(20);
    expect(kinds).toEqual([]);
  });

  it('is inferred from one write that hangs while others complete', async () => {
    const { monitor, writes, write, pass } = host();
    void writes.track(new Promise(() => {}));
    for (let i = 1; i <= 61; i++) {
      write();
      await pass(1);
      expect(monitor.stall).toMatchObject({ isStalled: i > 10, isHung: i > 60 });
    }
  });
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
