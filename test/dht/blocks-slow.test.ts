/** Deadlines of the block protocol on slow links, in virtual time. */
import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { contentPin } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { BlockClient, partialBlock } from '../../src/dht/blocks/client.ts';
import { BlockCounters } from '../../src/dht/blocks/counters.ts';
import { Holders } from '../../src/dht/blocks/holders.ts';
import { encodeBlockList } from '../../src/dht/blocks/list.ts';
import { PushWindow } from '../../src/dht/blocks/push-window.ts';
import { ContentRepair, type RepairDeps } from '../../src/dht/blocks/repair.ts';
import { blockFetcher } from '../../src/dht/blocks/spool.ts';
import { storageProof } from '../../src/dht/blocks/storage-proof.ts';
import type { Pin } from '../../src/dht/blocks/store.ts';
import { Transfer } from '../../src/dht/blocks/transfer.ts';
import {
  type BlockNet,
  type BlockRequest,
  decodeBlockRequest,
  encodeBlockFrame,
} from '../../src/dht/blocks/wire.ts';
import { requireAck } from '../../src/dht/quorum.ts';
import { systemRandom } from '../../src/system/system.ts';
import { NONE_SLOW, quietLogger, testClock } from '../support/world.ts';

const peer = 'holder' as PeerId;
const block = new Uint8Array(LIMITS.chunkBytes);
const list = { size: 8 * block.length, chunks: new Array<string>(8).fill(contentPin(block)) };
const own = async () => block;
const { signal } = new AbortController();

/** A member that sends one frame per second. */
function world(respond: (request: BlockRequest) => AsyncGenerator<Uint8Array>) {
  const clock = testClock();
  const net: BlockNet = {
    async open() {
      let frames: AsyncGenerator<Uint8Array>;
      let failure: Error | undefined;
      return {
        write: async (frame) => {
          frames = respond(decodeBlockRequest(frame));
        },
        async read() {
          await new Promise<void>((done) => void clock.after(1_000, done));
          if (failure) throw failure;
          return (await frames.next()).value;
        },
        pace: async (wanted) => wanted,
        close: async () => {},
        abort: (reason) => {
          failure = reason;
        },
      };
    },
  };
  async function finish<T>(work: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([work]);
    while (!(await Promise.race([settled, new Promise<void>((done) => setImmediate(done))])))
      clock.advance(1_000);
    return work;
  }
  return { clock, net, finish, random: systemRandom, counters: new BlockCounters() };
}

describe('a holder', () => {
  function recruit(
    bytesPerSecond: number,
    { writes = 1, endsAt = list.size, isRepair = false, resets = 0, dropsAfterMs = 0 } = {},
  ) {
    let reports = 0;
    const deps = world(async function* (request): AsyncGenerator<Uint8Array> {
      if (request.t !== 'hold') throw new Error('expected a request to hold');
      if (dropsAfterMs > 0) {
        deps.clock.advance(dropsAfterMs);
        throw new BzzzError('PEER_UNREACHABLE', 'reset');
      }
      for (let bytes = bytesPerSecond; bytes < endsAt; bytes += bytesPerSecond) {
        yield encodeBlockFrame({ t: 'progress', bytes });
        if (reports++ < resets) throw new BzzzError('PEER_UNREACHABLE', 'reset');
      }
      const hash = await storageProof(request.nonce!, list, own);
      yield encodeBlockFrame({ t: 'mac', hash: hash! });
    });
    const client = new BlockClient(
      { requestMs: 30_000, parallel: 1, holds: 1, waiting: 8 },
      { ...deps, direct: null, statementsFor: () => undefined, onStatements: async () => {} },
    );
    const holders = new Holders({ graceMs: 0 }, { ...deps, client, speed: NONE_SLOW });
    const search = {
      list: encodeBlockList(list),
      peers: [peer],
      wanted: 1,
      quorum: 1,
      signal,
      own,
      known: isRepair
        ? { confirmed: new Set<PeerId>(), stalled: new Set<PeerId>(), onFalseClaim() {} }
        : undefined,
    };
    const all = Array.from({ length: writes }, () => holders.find({ ...search, check: 'all' }));
    return { clock: deps.clock, found: deps.finish(Promise.all(all)) };
  }

  it('counts after minutes of progress, also for the writes that waited meanwhile', async () => {
    const { clock, found } = recruit(16_384, { writes: 3 });
    expect((await found).map(({ held }) => held)).toEqual([[peer], [peer], [peer]]);
    expect(clock.now()).toBeGreaterThan(360_000);
  });

  it('below the minimum rate causes an error that states the rate', async () => {
    const { held, bytesPerSecond } = (await recruit(2_048).found)[0]!;
    expect(held).toEqual([]);
    const outcome = { ack: 'local', holders: [], pending: 2 } as const;
    expect(() => requireAck('content', outcome, 'quorum', '', { bytesPerSecond })).toThrow(
      expect.objectContaining({
        code: 'NO_QUORUM',
        why: expect.stringMatching(/too slow: (1\.9|2) KiB\/s/),
      }),
    );
  });

  it('is asked again if the connection drops, but only a few times without progress', async () => {
    expect((await recruit(block.length, { resets: 2 }).found)[0]?.held).toEqual([peer]);
    expect((await recruit(block.length, { resets: 6 }).found)[0]?.held).toEqual([]);
  });

  it('that responds but receives nothing has a rate of 0', async () => {
    expect((await recruit(0).found)[0]?.bytesPerSecond).toBe(0);
  });

  it('that disconnects before its first report has a rate of 0, unless it does so at once', async () => {
    expect((await recruit(0, { dropsAfterMs: 5_000 }).found)[0]?.bytesPerSecond).toBe(0);
    expect((await recruit(0, { dropsAfterMs: 1 }).found)[0]?.bytesPerSecond).toBeUndefined();
  });

  it('cannot delay a repair by reporting slow progress', async () => {
    const { clock, found } = recruit(8_192, { isRepair: true });
    await found;
    expect(clock.now()).toBeLessThan(30_000);
  });

  it('gains no time by reporting more than the content', async () => {
    const { clock, found } = recruit(list.size, { endsAt: Number.POSITIVE_INFINITY });
    expect((await found)[0]?.held).toEqual([]);
    expect(clock.now()).toBeLessThan(30_000);
  });
});

describe('a provider', () => {
  function fetchAt(bytesPerSecond: number) {
    const deps = world(async function* () {
      yield encodeBlockFrame({ t: 'raw' });
      for (;;) yield new Uint8Array(bytesPerSecond);
    });
    const blocks = deps.finish(Array.fromAsync(blockFetcher(deps)(list, [peer], signal)));
    return { counters: deps.counters, blocks };
  }

  it('at the minimum rate never times out', async () => {
    const { counters, blocks } = fetchAt(8_192);
    expect(await blocks).toHaveLength(8);
    expect(counters.get('silent')).toBe(0);
  });

  it('cannot stall one request by serving another', async () => {
    const rates = [1, 8_192];
    const deps = world(async function* () {
      const rate = rates.shift()!;
      yield encodeBlockFrame({ t: 'raw' });
      for (;;) yield new Uint8Array(rate);
    });
    const client = new BlockClient(
      { requestMs: 30_000, parallel: 2, holds: 1, waiting: 8 },
      { ...deps, direct: null, statementsFor: () => undefined, onStatements: async () => {} },
    );
    const fetch = () => {
      const blocks = list.chunks.map((cid) => partialBlock(cid, block.length));
      return client.fetchBlocks(peer, blocks, () => {}, signal);
    };
    const [stalled, served] = [fetch(), fetch()];
    expect(await deps.finish(stalled)).toBe('silent');
    expect(deps.clock.now()).toBeLessThan(40_000);
    expect(await deps.finish(served)).toBe('done');
  });

  it('cannot take turns with another at sending parts of a corrupt block', async () => {
    let requests = 0;
    const deps = world(async function* () {
      yield encodeBlockFrame({ t: 'raw' });
      if (++requests < 100) yield new Uint8Array(LIMITS.largeChunkBytes / 2);
      throw new Error('reset');
    });
    const client = new BlockClient(
      { requestMs: 30_000, parallel: 2, holds: 1, waiting: 8 },
      { ...deps, direct: null, statementsFor: () => undefined, onStatements: async () => {} },
    );
    const large = {
      size: LIMITS.smallChunksBytes + LIMITS.largeChunkBytes,
      chunks: new Array<string>(LIMITS.smallChunksBytes / block.length + 1).fill(contentPin(block)),
    };
    const transfer = new Transfer(large, Readable.from([peer, 'other']), { ...deps, client });
    const last = transfer.fetch([large.chunks.length - 1], signal).next();
    await expect(deps.finish(last)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(requests).toBeLessThan(20);
  });

  it('below it causes an error that states the rate', async () => {
    await expect(fetchAt(512).blocks).rejects.toMatchObject({
      why: expect.stringMatching(/too slow: [45]\d\d B\/s/),
    });
  });
});

it('repairs other content during a slow transfer, and does not drop the waiting ones', async () => {
  const clock = testClock();
  const pins = ['slow', 'waiting', 'whole'].map((root) => ({ root, owner: peer }));
  const calls: string[] = [];
  const deps = {
    ...{ clock, random: systemRandom, log: quietLogger, members: () => [], online: () => [] },
    store: {
      pins: () => pins,
      pinned: (root: string) => pins.find((pin) => pin.root === root),
      complete: (root: string) => root === 'whole',
      missing: () => [0],
    },
    retention: { heldFor: () => [peer] },
    ledger: new Map(),
    survey: { ask: async () => ({ answers: new Map(), stalled: new Set() }) },
    fetchMissing: ({ root }: Pin) => new Promise(() => calls.push(`fetch ${root}`)),
    async replicate({ root }: Pin) {
      calls.push(`replicate ${root}`);
      return { pending: 0, holders: [] };
    },
    drop: async (root: string) => calls.push(`drop ${root}`),
  } as unknown as RepairDeps;
  const options = { replication: 3, intervalMs: 30_000, soonMs: 1_000, retryMs: 5_000 };
  const repair = new ContentRepair(options, deps);
  repair.start();
  for (let seconds = 0; seconds < 300; seconds++) {
    await new Promise((done) => setImmediate(done));
    clock.advance(1_000);
  }
  expect(calls.slice(0, 3)).toEqual(['fetch slow', 'replicate whole', 'replicate whole']);
  expect(new Set(calls).size).toBe(2);
  await repair.stop();
});

it('pushes only one block of a burst after a pause', async () => {
  const clock = testClock();
  const window = new PushWindow(clock);
  const push = () => window.run(block.length, async (mayPush) => mayPush);
  await push();
  expect(await Promise.all([push(), push()])).toEqual([true, true]);
  clock.advance(2_000);
  expect(await Promise.all([push(), push()])).toEqual([true, false]);
});

it('pushes a whole block only while the link is known to be fast', async () => {
  const clock = testClock();
  const window = new PushWindow(clock);
  const pushed: boolean[] = [];
  for (const ms of [20, 20, 2_000, 2_000, 20, 20]) {
    await window.run(block.length, async (mayPush) => {
      pushed.push(mayPush);
      clock.advance(ms);
    });
  }
  expect(pushed).toEqual([false, true, true, false, false, true]);
});
