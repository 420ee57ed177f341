/** The database's files: damage is reported, and the effects of a crash are not. */
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { LevelDatastore } from 'datastore-level';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { startScrubbing } from '../../../src/daemon/scrubber.ts';
import { startupTables } from '../../../src/storage/integrity.ts';
import { salvageRows } from '../../../src/storage/leveldb/salvage-rows.ts';
import { openStore } from '../../../src/storage/store.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../../support/world.ts';
import { contentsOf, copyDir, fileLike, flip, rowsOf, withStore } from './files.ts';

const top = mkdtempSync(join(tmpdir(), 'bzzz-damage-'));
const [stopped, killed, db] = [join(top, 'stopped'), join(top, 'killed'), join(top, 'db')];
const [LOG, TABLE, MANIFEST] = [/\.log$/, /\.ldb$/, /^MANIFEST/];
const CORRUPT = { code: 'STORE_CORRUPT' };
const random = testRandom('damage');
const sizeOf = (path: string): number => statSync(path).size;
const read = (): Promise<string[]> => withStore(db, rowsOf);
let rows: string[];
let syncedBytes: number;

beforeAll(async () => {
  const store = await openStore(stopped, 'create');
  for (let i = 0; i < 100; i++) await store.root.put(`t!${i}`, Buffer.from(`row ${i} `.repeat(90)));
  await store.sweep('t');
  await store.root.del('t!7');
  await store.root.put('vote', random.bytes(100), { sync: true });
  syncedBytes = sizeOf(fileLike(stopped, LOG));
  for (let i = 0; i < 9; i++) await store.root.put(`unsynced${i}`, random.bytes(5_000));
  copyDir(stopped, killed);
  rows = await rowsOf(store.root);
  await store.close();
});
beforeEach(() => copyDir(stopped, db));
afterAll(() => rmSync(top, { recursive: true }));

async function salvaged(): Promise<string[]> {
  const target = memoryKeyValue();
  await salvageRows(db, target);
  return rowsOf(target);
}

const DAMAGE: Record<string, (path: string) => void> = {
  'a flip in the first byte': (path) => flip(path, 1),
  'a flip in the first length field': (path) => flip(path, 47),
  'a flip in the middle': (path) => flip(path, 4 * sizeOf(path)),
  'a flip in the last byte': (path) => flip(path, 8 * sizeOf(path) - 1),
  'the last byte cut': (path) => truncateSync(path, sizeOf(path) - 1),
  'all bytes cut': (path) => truncateSync(path),
  deletion: (path) => rmSync(path),
};

describe.each([LOG, TABLE, MANIFEST])('P6: %s after a clean stop', (kind) => {
  it.each(Object.entries(DAMAGE))('reports %s, and changes nothing', async (name, damage) => {
    const path = fileLike(db, kind);
    damage(path);
    const before = contentsOf(db);
    const error = await read().catch((thrown) => thrown);
    expect(error).toMatchObject(CORRUPT);
    expect(`${error.message} ${error.why}`).toContain(basename(path));
    if (name.includes('flip') || kind === MANIFEST) expect(await salvaged()).toEqual(rows);
    expect(contentsOf(db)).toEqual(before);
  });
});

it('salvages the blocks before the cut in a table', async () => {
  const table = fileLike(db, TABLE);
  truncateSync(table, sizeOf(table) >> 1);
  const left = await salvaged();
  expect(rows).toEqual(expect.arrayContaining(left));
  expect(left.length).toBeGreaterThan(40);
});

describe.each(['with', 'without'])('P6: after a crash %s a watermark', (mark) => {
  beforeEach(() => {
    copyDir(killed, db);
    if (mark === 'without') truncateSync(join(db, 'WATERMARK'));
  });
  const zero = (log: string, from: number, to?: number): void =>
    writeFileSync(log, readFileSync(log).fill(0, from, to));

  it.each<[string, (log: string) => void]>([
    ['a cut in a header', (log) => truncateSync(log, syncedBytes + 3)],
    ['a cut in a record', (log) => truncateSync(log, syncedBytes + 300)],
    ['a cut between fragments', (log) => truncateSync(log, 32_768)],
    ['a tail of zeros', (log) => zero(log, syncedBytes)],
    ['an outdated page', (log) => zero(log, syncedBytes, 4_096)],
    ['an unwritten sector', (log) => zero(log, 8_192, 8_704)],
    ['stale bytes at the end', (log) => appendFileSync(log, random.bytes(999))],
    [
      'a torn manifest',
      () => appendFileSync(fileLike(db, MANIFEST), Buffer.from([1, 2, 3, 4, 2, 0, 1, 0, 0])),
    ],
  ])('tolerates %s', async (_, tear) => {
    tear(fileLike(db, LOG));
    expect(await read()).toEqual(
      expect.arrayContaining(rows.filter((row) => !row.startsWith('unsynced'))),
    );
  });

  it.each([4, 5, 100, 45_000])('reports a flip in unsynced byte %i', async (at) => {
    flip(fileLike(db, LOG), 8 * (syncedBytes + at) + 6);
    await expect(read()).rejects.toMatchObject(CORRUPT);
  });
});

it('reports the loss of the last synced write after a crash', async () => {
  copyDir(killed, db);
  truncateSync(fileLike(db, LOG), syncedBytes - 1);
  await expect(read()).rejects.toMatchObject(CORRUPT);
});

it('moves the watermark before it acknowledges a synced write', () =>
  withStore(db, async (root) => {
    const [mark, log] = [join(db, 'WATERMARK'), fileLike(db, LOG)];
    const LENGTH_AT = 16;
    for (let i = 0; i < 100; i++) {
      await root.del('vote', { sync: true });
      expect(readFileSync(mark).readUIntLE(LENGTH_AT, 6)).toBe(sizeOf(log));
    }
  }));

it('opens if LevelDB appended to the manifest after a failed write', async () => {
  const manifest = fileLike(db, MANIFEST);
  const file = readFileSync(manifest);
  appendFileSync(manifest, Buffer.concat([file.subarray(0, 20), file]));
  expect(await read()).toEqual(rows);
});

it('ignores a watermark that cannot be read', async () => {
  rmSync(join(db, 'WATERMARK'));
  mkdirSync(join(db, 'WATERMARK'));
  expect(await read()).toEqual(rows);
});

it('still uses a watermark that has grown', async () => {
  appendFileSync(join(db, 'WATERMARK'), '\n');
  await withStore(db, (root) => root.del('vote', { sync: true }));
  truncateSync(fileLike(db, LOG));
  await expect(read()).rejects.toMatchObject(CORRUPT);
});

it('opens after a release that does not update the watermark', async () => {
  const { db: plain } = new LevelDatastore(db);
  await plain.del('vote');
  await plain.close();
  expect(await read()).toHaveLength(rows.length - 1);
});

describe('while the store is open', () => {
  it('a second opener gets STORE_LOCKED, and a reopening finds the damage', async () => {
    const store = await openStore(db, 'existing');
    await store.root.put('a', random.bytes(99), { sync: true });
    flip(fileLike(db, LOG), 200);
    await expect(read()).rejects.toMatchObject({ code: 'STORE_LOCKED' });
    await store.db.close();
    await expect(store.db.open()).rejects.toMatchObject(CORRUPT);
    expect(await store.damage).toMatchObject(CORRUPT);
    await store.close();
  });

  it('the next write saves the rows of a deleted log', async () => {
    await withStore(db, async (root) => {
      await root.put('a', random.bytes(9), { sync: true });
      rmSync(fileLike(db, LOG));
      await root.put('b', random.bytes(9), { sync: true });
    });
    expect(await read()).toHaveLength(rows.length + 2);
  });

  it('a scrub finds a damaged table, and a compaction does not hide it', async () => {
    const store = await openStore(db, 'existing');
    const table = fileLike(db, TABLE);
    writeFileSync(table, readFileSync(table).fill(7, 2_000, 2_004), { flag: 'r+' });
    const found = Promise.withResolvers();
    const stop = startScrubbing(store, { clock: testClock(), log: quietLogger }, found.resolve);
    expect(await found.promise).toMatchObject(CORRUPT);
    stop();
    await store.sweep('t');
    await store.close();
    expect(() => statSync(table)).toThrow('ENOENT');
    await expect(read()).rejects.toThrow(table);
  });
});

it('defers only tables that have nothing but bulk data', () => {
  const tables = [
    ['audit!1', 'audit!2'],
    ['records!1', 'versions!a'],
    ['versions!f/1', 'versions!i/1'],
    ['versions!u/1', 'versions!v/1'],
  ].map(([firstKey = '', lastKey = ''], number) => ({
    level: 2,
    number,
    bytes: 2 ** 30,
    firstKey,
    lastKey,
  }));
  expect(startupTables(tables).map(({ number }) => number)).toEqual([1, 3]);
});
