/** An iteration over the store continues when the database is reopened meanwhile. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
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

describe('a pass over the store', () => {
  it('has every row of its sublevel, in order, and none of another', async () => {
    const keys: string[] = [];
    for await (const [key] of store.root.sub('many').entries()) keys.push(key);
    expect(keys).toEqual(Array.from({ length: ROWS }, (_, i) => name(i)));
  });

  it('goes on after the database was opened anew', async () => {
    const keys: string[] = [];
    for await (const [key] of store.root.sub('many').entries()) {
      keys.push(key);
      if (keys.length !== 5) continue;
      await store.db.close();
      await store.db.open();
    }
    expect(keys).toHaveLength(ROWS);
  });

  it('takes the limits of a range', async () => {
    const keys: string[] = [];
    const range = { gt: `many!${name(3)}`, lt: `many!${name(9_000)}`, limit: 5_000 };
    for await (const [key] of store.db.iterator(range)) keys.push(key);
    expect(keys).toHaveLength(5_000);
    expect([keys[0], keys.at(-1)]).toEqual([`many!${name(4)}`, `many!${name(5_003)}`]);
  });

  it('gives keys or values alone as well, forwards and backwards', async () => {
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
