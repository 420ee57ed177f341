/** LevelDB maps a fixed number of tables into memory, so their size bounds resident memory. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openStore } from '../../src/storage/store.ts';

it('a bulk load leaves tables of the usual size', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-bulk-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = join(dir, 'db');
  const store = await openStore(path, 'create', { isBulkLoad: true });
  for (let n = 100; n < 180; n++) await store.root.sub('blocks').put(`${n}`, randomBytes(2 ** 18));
  await store.close();
  const sizes = readdirSync(path)
    .filter((name) => name.endsWith('.ldb'))
    .map((name) => statSync(join(path, name)).size);
  expect(sizes.length).toBeGreaterThan(4);
  expect(Math.max(...sizes)).toBeLessThan(3 * 2 ** 20);
});
