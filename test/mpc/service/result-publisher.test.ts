/** Tests the rate and order in which signature results are published to the DHT. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { compareBytes } from '../../../src/base/bytes.ts';
import { contentCid } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { BATCH_RECORDS } from '../../../src/dht/kad/replica-batches.ts';
import {
  MAX_BACKLOG,
  ResultPublisher,
  URGENT_BACKLOG,
} from '../../../src/mpc/protocols/sign/result-publisher.ts';
import { NO_PACKS, quietLogger, testClock } from '../../support/world.ts';

const AUTHOR = 'author' as PeerId;

/** Creates a publisher whose store takes `takesMs` per record. */
function setup(takesMs: number, busy: () => boolean, packs = NO_PACKS) {
  const clock = testClock();
  const published: number[] = [];
  const kept: string[] = [];
  const finished: string[] = [];
  const spread: Uint8Array[] = [];
  const stored = new Map<string, Uint8Array>();
  const publisher = new ResultPublisher({
    clock,
    log: quietLogger,
    busy,
    done: async (results) => void finished.push(...results.map(({ id }) => id)),
    records: {
      packs,
      reachesAllMembers: () => true,
      complete: () =>
        new Promise((done) => {
          published.push(clock.now());
          clock.after(takesMs, done);
        }),
      keep: async (address, record) => {
        kept.push(address);
        const existing = stored.get(address);
        if (existing !== undefined) return [existing];
        await new Promise<void>((done) => clock.after(takesMs, done));
        stored.set(address, record);
        return [];
      },
      publish: async (_address, record) => void spread.push(record),
      candidates: async () => [],
    },
  });
  const result = (i: number) => ({
    address: `ucxl://${i}`,
    id: `${i}`,
    author: AUTHOR,
    record: Uint8Array.of(i),
  });
  /** Advances the clock in small steps, letting promises settle in between. */
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 5) {
      clock.advance(5);
      await new Promise((done) => setImmediate(done));
    }
  };
  return { publisher, published, kept, spread, finished, result, pass };
}

describe('unpublished results', () => {
  it('are all published in batches, using at most 1/30 of the time while this node is signing', async () => {
    const { publisher, published, result, pass } = setup(20, () => true);
    for (let i = 0; i < 5 * BATCH_RECORDS; i++) publisher.author(result(i));
    await pass(1_200);
    expect(published).toHaveLength(2 * BATCH_RECORDS);
    expect(new Set(published).size).toBe(2);
    await pass(3_000);
    expect(published).toHaveLength(5 * BATCH_RECORDS);
    publisher.close();
  });

  it('P3: are published without pauses while the queue is long', async () => {
    const { publisher, published, spread, result, pass } = setup(20, () => true);
    for (let i = 0; i < 2 * BATCH_RECORDS; i++) publisher.author(result(i));
    await pass(100);
    // The publisher is now in a pause of 600 ms.
    for (let i = 2 * BATCH_RECORDS; i < URGENT_BACKLOG + 5 * BATCH_RECORDS; i++)
      publisher.author(result(i));
    await pass(400);
    expect(published).toHaveLength(5 * BATCH_RECORDS);
    expect(spread).toEqual([]);
    publisher.close();
  });

  it('P3: go directly to the store while the queue is full', () => {
    const { publisher, spread, result } = setup(20, () => true);
    for (let i = 0; i < MAX_BACKLOG; i++) publisher.author(result(0));
    publisher.author(result(1));
    expect(spread).toEqual([Uint8Array.of(1)]);
    publisher.close();
  });

  it('are published without pauses while this node is not signing', async () => {
    const { publisher, published, result, pass } = setup(20, () => false);
    for (let i = 0; i < 5 * BATCH_RECORDS; i++) publisher.author(result(i));
    // Publishing starts at most half a second after the latest result.
    await pass(1_300);
    expect(published).toHaveLength(5 * BATCH_RECORDS);
    publisher.close();
  });

  it('are stored locally by a witness without contacting other hosts', async () => {
    const { publisher, published, kept, result, pass } = setup(20, () => true);
    for (let i = 0; i < 5; i++) publisher.witness(result(i));
    await pass(2_900);
    expect(kept).toEqual([]);
    // All five start before the first one is on disk.
    await pass(110);
    expect(kept).toEqual([0, 1, 2, 3, 4].map((i) => `ucxl://${i}`));
    expect(published).toEqual([]);
    expect(publisher.timers).toBe(0);
    publisher.close();
  });

  it('S6: are published once by a witness if their author disconnects', async () => {
    const { publisher, published, result, pass } = setup(20, () => false);
    publisher.witness(result(0));
    publisher.witness({ ...result(1), author: 'another author' as PeerId });
    for (let i = 0; i < 2; i++) {
      publisher.onDisconnected(AUTHOR);
      await pass(100);
      expect(published).toHaveLength(1);
    }
    publisher.close();
  });

  it('S6: are published by a witness if they replace the stored result', async () => {
    const cidOf = (i: number) => contentCid(Uint8Array.of(i)).bytes;
    const [small, middle, large] = [0, 1, 2].sort((a, b) => compareBytes(cidOf(a), cidOf(b)));
    const { publisher, spread, result, pass } = setup(20, () => true);
    // All three are in one batch, and the first becomes the stored result.
    for (const i of [middle, small, large]) publisher.witness({ ...result(i!), address: 'one' });
    await pass(3_100);
    expect(spread).toEqual([Uint8Array.of(small!)]);
    publisher.close();
  });
});

describe('where packs are available', () => {
  it('a slow pack delays no other, and only a full one leaves before its time', async () => {
    const sizes: number[] = [];
    const { publisher, published, result, pass } = setup(20, () => true, {
      ...NO_PACKS,
      isAvailable: () => true,
      publish: (results) => new Promise(() => sizes.push(results.length)),
    });
    for (let i = 0; i < LIMITS.packedResults + 5; i++) publisher.author(result(i));
    await pass(400);
    expect(sizes).toEqual([LIMITS.packedResults]);
    publisher.author(result(200));
    await pass(200);
    expect(sizes).toEqual([LIMITS.packedResults, 6]);
    expect(published).toEqual([]);
    publisher.close();
  });

  it.each([
    ['leaves them out', async <T>(results: readonly T[]) => results.slice(3), 2],
    ['fails', () => Promise.reject(new Error('disk error')), 5],
  ])('results become single records if the pack %s', async (_, publish, singles) => {
    const packs = { ...NO_PACKS, isAvailable: () => true, publish };
    const { publisher, published, finished, result, pass } = setup(20, () => true, packs);
    for (let i = 0; i < 5; i++) publisher.author(result(i));
    await pass(100);
    expect(published).toHaveLength(singles);
    expect(finished).toEqual([...'01234']);
    publisher.close();
  });

  it('a witness gives every result time to arrive in a pack, and stores the others', async () => {
    const packed = new Set(['0']);
    const { publisher, kept, finished, result, pass } = setup(20, () => true, {
      ...NO_PACKS,
      missing: async (results) => results.filter(({ id }) => !packed.has(id)),
    });
    publisher.witness(result(0));
    await pass(2_900);
    for (const i of [1, 2]) publisher.witness(result(i));
    await pass(500);
    packed.add('1');
    await pass(2_600);
    expect(kept).toEqual(['ucxl://2']);
    expect(finished).toEqual([...'012']);
    expect(publisher.timers).toBe(0);
  });
});
