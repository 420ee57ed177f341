/** Deleted rows of stored files give their disk space back. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { sizeOfFiles } from '../../src/storage/disk-space.ts';
import { openStore } from '../../src/storage/store.ts';
import type { Compactable } from '../../src/storage/sweep.ts';

async function storeWithRows(count: number, bytes: number) {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-reclaim-'));
  const path = join(dir, 'db');
  const store = await openStore(path, 'create');
  onTestFinished(() => store.close().finally(() => rmSync(dir, { recursive: true })));
  const kv = store.root.sub('versions');
  const keys = Array.from({ length: count }, () => randomBytes(32).toString('hex'));
  await kv.batch(keys.map((key) => ({ type: 'put', key, value: randomBytes(bytes) })));
  await store.sweep('versions');
  return {
    store,
    keys,
    remove: (some: readonly string[]) => kv.batch(some.map((key) => ({ type: 'del', key }))),
    left: () => Array.fromAsync(kv.entries(''), ([key]) => key),
    size: () => sizeOfFiles(path, (name) => /\.(?:ldb|log)$/.test(name)),
  };
}

it.each([
  { count: 20_000, bytes: 4 },
  { count: 1_200, bytes: 32_768 },
])('frees the space of $count deleted rows of $bytes bytes', async ({ count, bytes }) => {
  const { keys, remove, left, size } = await storeWithRows(count, bytes);
  const before = await size();
  await remove(keys.slice(10));
  await expect.poll(size, { timeout: 60_000 }).toBeLessThan(before / 20);
  expect(await left()).toEqual(keys.slice(0, 10).sort());
});

it('does not compact for a small share of the rows', async () => {
  const { store, keys, remove } = await storeWithRows(4_000, 1_024);
  using compactions = vi.spyOn(store.db as unknown as Compactable, 'compactRange');
  await remove(keys.slice(0, 500));
  // A sweep waits for any earlier compaction.
  await store.sweep('other');
  await store.sweep('other');
  expect(compactions.mock.calls.filter(([first]) => first.startsWith('versions'))).toEqual([]);
});

it('erases many rows from the files without rewriting those around them', async () => {
  const { store, keys, remove, size } = await storeWithRows(16_000, 1_024);
  const some = keys.toSorted().slice(7_500, 8_500);
  const before = await size();
  using compactions = vi.spyOn(store.db as unknown as Compactable, 'compactRange');
  await remove(some);
  await store.sweepRows(some.map((key) => `versions!${key}`));
  expect(before - (await size())).toBeGreaterThan(1_000 * 1_024);
  const ends = compactions.mock.calls.flat().map((key) => key.charAt('versions!'.length));
  expect(ends.join('')).toMatch(/^[78]+$/);
});
