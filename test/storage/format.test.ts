/** Tests data format versions: a newer format is refused, and an older one is migrated. */
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encode } from '../../src/base/codec.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { beginRun, formatFile, migrateDataDir, migrateSalvaged } from '../../src/storage/format.ts';
import { isListMarked } from '../../src/storage/list-markers.ts';
import { lastRun } from '../../src/storage/migrations/migrate.ts';
import { DATA_FORMAT, type Migration } from '../../src/storage/migrations/table.ts';
import { openStore } from '../../src/storage/store.ts';
import { memoryKeyValue } from '../support/world.ts';

let root: string;
let db: string;
let file: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-format-'));
  db = join(root, 'db');
  file = formatFile(db);
});
afterEach(() => rm(root, { recursive: true, force: true }));

/** A migration that marks every key with the number of times that it has run. */
const marking: Migration = {
  to: DATA_FORMAT,
  steps: [
    async (store) => {
      await store.put('marks!times', Uint8Array.of((await times(store)) + 1));
      for await (const [key] of store.sub('keys').entries())
        await store.sub('marks').put(key, Uint8Array.of(1));
    },
  ],
};
const times = async (store: KeyValue) => (await store.sub('marks').get('times'))?.[0] ?? 0;

async function start(store: KeyValue, migrations: readonly Migration[]): Promise<number> {
  await migrateDataDir(store, db, { migrations });
  return beginRun(store, db);
}

/** Simulates the start of release 0.1.0, which only increments the run counter. */
const runOld = async (store: KeyValue) =>
  store.put('node!boot', encode((await lastRun(store)) + 1));

describe('the run counter', () => {
  it('gives each run a new number across database restarts', async () => {
    for (const run of [1, 2, 3]) {
      const store = await openStore(db, 'create');
      expect(await beginRun(store.root, db)).toBe(run);
      await store.close();
    }
  });

  it('is fsynced, like the single batch of the migration', async () => {
    const store = memoryKeyValue();
    const batches: { keys: string[]; options: unknown }[] = [];
    const spy: KeyValue = {
      ...store,
      put: () => Promise.reject(new Error('not in a batch')),
      batch: async (ops, options) => {
        batches.push({ keys: ops.map(({ key }) => key), options });
        await store.batch(ops);
      },
    };
    await start(spy, [marking]);
    const keys = ['marks!times', 'node!boot', 'node!format'];
    const options = { sync: true };
    expect(batches).toEqual([
      { keys, options },
      { keys: keys.slice(1), options },
    ]);
  });

  it('is not reset if it is corrupt', async () => {
    const store = memoryKeyValue();
    await store.put('node!boot', Uint8Array.of(0x61, 0x61));
    await expect(beginRun(store, db)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });
});

describe('a migration', () => {
  it('runs once, and again if an earlier release ran in between', async () => {
    const store = memoryKeyValue();
    await runOld(store);
    await store.put('keys!a', Uint8Array.of(0));
    for (const run of [2, 3, 4]) expect(await start(store, [marking])).toBe(run);
    expect(await times(store)).toBe(1);
    expect(await readFile(file, 'utf8')).toBe(`bzzz-data ${DATA_FORMAT}\n`);
    await runOld(store);
    await store.put('keys!b', Uint8Array.of(0));
    expect(await start(store, [marking])).toBe(6);
    expect(await times(store)).toBe(2);
    expect(await store.get('marks!b')).toEqual(Uint8Array.of(1));
  });

  it('that fails changes nothing, and is retried at the next start', async () => {
    const store = memoryKeyValue();
    const broken: Migration = { to: DATA_FORMAT, steps: [() => Promise.reject(new Error('disk'))] };
    await expect(start(store, [marking, broken])).rejects.toThrow('disk');
    expect([await times(store), await lastRun(store)]).toEqual([0, 0]);
    await expect(stat(file)).rejects.toMatchObject({ code: 'ENOENT' });
    await start(store, [marking]);
    expect(await times(store)).toBe(1);
  });
});

describe('the evidence of a recovery list', () => {
  const row = (v: number, ...features: string[]) => encode({ v, boot: 0, features });

  it('moves from the format row to a marker', async () => {
    await mkdir(db);
    await migrateDataDir(memoryKeyValue(new Map([['node!format', row(3, 'recovery')]])), db);
    expect([await isListMarked(db, 'recovery'), await isListMarked(db, 'access')]).toEqual([
      true,
      false,
    ]);
  });

  it.each([
    ['names the list', row(4, 'recovery', 'harden'), true],
    ['does not name it', row(4, 'harden'), false],
    ['is older than the format file', row(2), true],
    ['is corrupt', Uint8Array.of(255), true],
  ])('in a salvage of format 4 whose row %s', async (_, value, isMarked) => {
    const staged = join(root, 'staged/db');
    await mkdir(staged, { recursive: true });
    await writeFile(file, 'bzzz-data 4\n');
    await migrateSalvaged(memoryKeyValue(new Map([['node!format', value]])), staged, db);
    expect(await isListMarked(staged, 'recovery')).toBe(isMarked);
  });
});

it('to the newest format is documented in docs/reference/data-directory.md', async () => {
  const page = await readFile(
    join(import.meta.dirname, '../../docs/reference/data-directory.md'),
    'utf8',
  );
  expect(page).toContain(`writes data format ${DATA_FORMAT}.`);
});

describe('a newer format', () => {
  it('in the store is refused, regardless of the format file', async () => {
    const store = memoryKeyValue();
    await store.put('node!format', encode({ v: DATA_FORMAT + 1, boot: 0, more: true }));
    await expect(beginRun(store, db)).rejects.toMatchObject({ code: 'SCHEMA_TOO_NEW' });
    await expect(migrateSalvaged(store, db, db)).rejects.toMatchObject({ code: 'SCHEMA_TOO_NEW' });
    expect(await lastRun(store)).toBe(0);
  });

  it.each([
    [`bzzz-data ${DATA_FORMAT + 1}\n`, 'SCHEMA_TOO_NEW'],
    [`bzzz-data ${DATA_FORMAT + 1} compressed\n`, 'SCHEMA_TOO_NEW'],
    ['', 'DISK_FAILED'],
    ['bzzz-data two\n', 'DISK_FAILED'],
  ])('in the format file (%j) is refused before the store is opened', async (text, code) => {
    await writeFile(file, text);
    await expect(openStore(db, 'create')).rejects.toMatchObject({ code });
  });
});
