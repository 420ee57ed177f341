/** Tests that resident memory does not grow with the number of LevelDB's table files. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openStore } from '../../src/storage/store.ts';

const TABLES = 100;

it('maps at most 64 table files into memory, and still reads all of them', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-mapped-'));
  const path = join(home, 'db');
  const store = await openStore(path, 'create');
  onTestFinished(async () => {
    await store.close();
    rmSync(home, { recursive: true });
  });
  const db = store.db as unknown as { compactRange(first: string, last: string): Promise<void> };
  const keys = Array.from({ length: TABLES }, (_, i) => `row${1_000 + i}`);
  for (const [i, key] of keys.entries()) {
    await store.root.put(key, Uint8Array.of(i));
    // Flushes the row to a table of its own, which overlaps no other and so is not merged.
    await db.compactRange(key, key);
  }
  expect(readdirSync(path).filter((name) => name.endsWith('.ldb'))).toHaveLength(TABLES);

  for (const [i, key] of keys.entries()) expect((await store.root.get(key))?.[0]).toBe(i);
  const maps = readFileSync('/proc/self/maps', 'utf8').split('\n');
  const mapped = maps.filter((line) => line.includes(path)).length;
  expect(mapped).toBeGreaterThan(0);
  expect(mapped).toBeLessThanOrEqual(64);
});
