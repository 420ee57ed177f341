/** Tests the paged iterators, which survive a reopening of the database. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { statusMb } from '../../bench/cpu.ts';
import { openStore, type Store } from '../../src/storage/store.ts';

const ROWS = 10_000;
const name = (i: number): string => `${i}`.padStart(6, '0');

let root: string;
let store: Store;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-pages-'));
  store = await openStore(join(root, 'db'), 'create');
  const rows = Array.from({ length: ROWS }, (_, i) => name(i));
  const put = (key: string) => ({ type: 'put', key, value: Uint8Array.of(1) }) as const;
  await store.root.sub('many').batch(rows.map(put));
  await store.root.sub('next').put('a', Uint8Array.of(2));
});
afterEach(async () => {
  await store.close();
  await rm(root, { recursive: true, force: true });
});

describe('a scan of the store', () => {
  it('yields every row of its namespace in order, and no others', async () => {
    const keys: string[] = [];
    for await (const [key] of store.root.sub('many').entries()) keys.push(key);
    expect(keys).toEqual(Array.from({ length: ROWS }, (_, i) => name(i)));
  });

  it('continues after the database was reopened', async () => {
    const keys: string[] = [];
    for await (const [key] of store.root.sub('many').entries()) {
      keys.push(key);
      if (keys.length !== 5) continue;
      await store.db.close();
      await store.db.open();
    }
    expect(keys).toHaveLength(ROWS);
  });

  it('fails with DISK_FAILED, like a single read', async () => {
    await store.db.close();
    const failure = { code: 'DISK_FAILED' };
    const first = (rows: AsyncIterable<unknown>) => rows[Symbol.asyncIterator]().next();
    await expect(store.root.get('a')).rejects.toMatchObject(failure);
    await expect(first(store.root.entries())).rejects.toMatchObject(failure);
    await expect(first(store.db.keys())).rejects.toMatchObject(failure);
  });

  it('respects the bounds and the limit of a range', async () => {
    const keys: string[] = [];
    const range = { gt: `many!${name(3)}`, lt: `many!${name(9_000)}`, limit: 5_000 };
    for await (const [key] of store.db.iterator(range)) keys.push(key);
    expect(keys).toHaveLength(5_000);
    expect([keys[0], keys.at(-1)]).toEqual([`many!${name(4)}`, `many!${name(5_003)}`]);
  });

  it.each([1, 32, 33, 34, 99, 100])('stops after a limit of %i rows', async (limit) => {
    const keys: string[] = [];
    for await (const [key] of store.db.iterator({ gt: 'many!', limit })) keys.push(key);
    expect(keys).toEqual(Array.from({ length: limit }, (_, i) => `many!${name(i)}`));
  });

  it('yields rows that are larger than a page', async () => {
    const large = store.root.sub('large');
    for (const i of [0, 1, 2, 3, 4]) await large.put(name(i), new Uint8Array(300_000).fill(i));
    const values: unknown[] = [];
    for await (const [, value] of large.entries()) values.push(value.at(-1));
    expect(values).toEqual([0, 1, 2, 3, 4]);
  });

  it('can yield only keys or only values, in either direction', async () => {
    const range = { gte: `many!${name(0)}`, lte: 'next!a' };
    for (const reverse of [false, true]) {
      const [keys, values]: [string[], number[]] = [[], []];
      for await (const key of store.db.keys({ ...range, reverse })) keys.push(key);
      for await (const value of store.db.values({ ...range, reverse })) values.push(value[0] ?? 0);
      expect([keys.length, values.length]).toEqual([ROWS + 1, ROWS + 1]);
      expect([keys.at(reverse ? 0 : -1), values.at(reverse ? 0 : -1)]).toEqual(['next!a', 2]);
    }
  });
});

describe('closed iterators', () => {
  const allocatedMib = (): number => statusMb(process.pid, 'VmData');

  /** The most memory that the process gained while it scanned a namespace repeatedly. */
  async function peakMib(namespace: string, scans: number): Promise<number> {
    const before = allocatedMib();
    let peak = 0;
    for (let i = 0; i < scans; i++) {
      let rows = 0;
      for await (const _row of store.root.sub(namespace).entries()) rows++;
      expect(rows).toBeGreaterThan(0);
      peak = Math.max(peak, allocatedMib() - before);
    }
    return peak;
  }

  // Each test takes over 500 MiB if the memory is kept. The margin is for V8's young generation.
  it('do not keep space for a full page after a short scan', async () => {
    expect(await peakMib('next', 10_000)).toBeLessThan(300);
  });

  it('do not keep the rows that they have read', async () => {
    // Long keys become strings. Buffers would make V8 collect the iterators.
    const long = store.root.sub('long');
    for (let i = 0; i < 500; i++) await long.put(name(i).repeat(700), Uint8Array.of(1));
    expect(await peakMib('long', 400)).toBeLessThan(300);
  });
});
