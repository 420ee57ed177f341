/** Deleted rows of stored files give their disk space back. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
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
    path,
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

it('frees a few deleted rows once the deletions pause', async () => {
  const { keys, remove, size } = await storeWithRows(1_000, 256);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  await remove(keys);
  await new Promise(setImmediate);
  expect(await size()).toBeGreaterThan(256_000);
  vi.runOnlyPendingTimers();
  vi.useRealTimers();
  await expect.poll(size, { timeout: 60_000 }).toBeLessThan(10_000);
});

it("keeps LevelDB's own files from growing, while reads and writes continue", async () => {
  const { store, path } = await storeWithRows(1, 1);
  const kv = store.root.sub('versions');
  const counter = store.root.sub('counter');
  const manifests = new Set<string>();
  let [count, isRunning] = [0, true];
  const counting = (async () => {
    while (isRunning) {
      await counter.put('n', Buffer.from(`${++count}`));
      const rows = await Array.fromAsync(counter.entries(), ([, value]) => Buffer.from(value));
      expect([`${rows}`, `${Buffer.from((await counter.get('n'))!)}`]).toEqual([
        `${count}`,
        `${count}`,
      ]);
    }
  })();
  const keys = Array.from({ length: 610 }, (_, i) => `${i}`);
  const value = new Uint8Array(4_096);
  for (let round = 0; round < 400 && manifests.size < 3; round++) {
    await kv.batch(keys.map((key) => ({ type: 'put', key, value })));
    await kv.batch(keys.map((key) => ({ type: 'del', key })));
    // This waits for the compaction, and adds lines to LOG too.
    await store.sweep('other');
    for (const name of readdirSync(path)) if (name.startsWith('MANIFEST')) manifests.add(name);
  }
  isRunning = false;
  await counting;
  expect(manifests.size).toBeGreaterThanOrEqual(3);
  const ownFiles = () => sizeOfFiles(path, (name) => /^(?:LOG|MANIFEST)/.test(name));
  await expect.poll(ownFiles, { timeout: 60_000 }).toBeLessThan(32_768);
  expect(store.writeError()).toBeUndefined();
});

it('never continues after another process has used the database during a reopening', async () => {
  const { store, path } = await storeWithRows(1, 1);
  await store.db.close();
  await store.db.open();
  await store.db.close();
  await (await openStore(path, 'existing')).close();
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(store.db.open()).rejects.toMatchObject({ code: 'STORE_LOCKED' });
  expect((await store.damage).code).toBe('STORE_LOCKED');
});
