/** Measures how long it takes to verify a database of 1 GiB (`--mib N`) at startup and in a scrub. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { startupTables } from '../src/storage/integrity.ts';
import { verifyDatabase } from '../src/storage/leveldb/verify.ts';
import { openStore } from '../src/storage/store.ts';
import { report, timed } from './stats.ts';

const { values } = parseArgs({ options: { mib: { type: 'string', default: '1024' } } });
const mib = Number(values.mib);
const dir = mkdtempSync(join(tmpdir(), 'bzzz-bench-'));
const path = join(dir, 'db');
try {
  const store = await openStore(path, 'create', { isBulkLoad: true });
  for (let i = 0; i < mib; i++) {
    const keys = Array.from({ length: 256 }, (_, row) => `records!${1e9 + 256 * i + row}`);
    await store.root.batch(keys.map((key) => ({ type: 'put', key, value: randomBytes(4_096) })));
  }
  await store.close();
  for (const [step, tables] of [
    ['startup', startupTables],
    ['scrub', undefined],
  ] as const) {
    const before = process.cpuUsage();
    const wallMs = await timed(async () => void (await verifyDatabase(path, tables)));
    const { user, system } = process.cpuUsage(before);
    report('store-verify', {
      step,
      mib,
      wallMs: Math.round(wallMs),
      cpuMs: Math.round((user + system) / 1_000),
    });
  }
} finally {
  rmSync(dir, { recursive: true });
}
