/** What becomes of a failed write in a real store. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openStore, type Store } from '../../src/storage/store.ts';
import { BACKLOG_BYTES } from '../../src/storage/write-backlog.ts';
import { systemClock } from '../../src/system/system.ts';
import { type Failure, failCommits } from '../support/failing-database.ts';

const [ONE, TWO] = [Uint8Array.of(1), Uint8Array.of(2)];
let dir: string;
let store: Store;
let failure: Failure | undefined;

beforeEach(async () => {
  // Skip the delay between attempts to reopen.
  let now = 0;
  vi.spyOn(systemClock, 'now').mockImplementation(() => (++now * 1_000) as never);
  dir = await mkdtemp(join(tmpdir(), 'bzzz-failed-'));
  store = await openStore(join(dir, 'db'), 'create');
  failure = undefined;
  failCommits(store, () => failure);
  await store.root.put('t/old', ONE);
});
afterEach(async () => {
  vi.restoreAllMocks();
  await store.close();
  await rm(dir, { recursive: true });
});

const fails = (work: Promise<unknown>) =>
  expect(work).rejects.toMatchObject({ code: 'DISK_FAILED' });

async function rowsAfterRestart(): Promise<object> {
  await store.close();
  store = await openStore(join(dir, 'db'), 'existing');
  const rows = await Array.fromAsync(store.root.entries('t/'));
  return Object.fromEntries(rows.map(([key, value]) => [key.slice(2), value[0]]));
}

it('undoes a failed write that reached the log, and never shows it', async () => {
  const { root } = store;
  failure = 'logged';
  await fails(
    root.batch([
      { type: 'del', key: 't/old' },
      { type: 'put', key: 't/new', value: TWO },
    ]),
  );
  failure = 'lost';
  await fails(root.put('t/next', ONE));
  await fails(root.get('t/new'));
  failure = undefined;
  await root.put('t/next', TWO);
  expect(await rowsAfterRestart()).toEqual({ old: 1, next: 2 });
});

it.each(['lost', 'logged'] as const)(
  'retries a %s write, but not over a later one',
  async (how) => {
    const { root } = store;
    failure = how;
    await fails(root.del('t/old', { retry: true }));
    await fails(root.put('t/new', ONE, { retry: true }));
    await fails(root.put('t/plain', ONE));
    failure = undefined;
    await root.put('t/new', TWO);
    expect(await root.get('t/old')).toBeUndefined();
    expect(await rowsAfterRestart()).toEqual({ new: 2 });
  },
);

it('bounds the retries, keeps room for synced ones, and tries them when it closes', async () => {
  const large = new Uint8Array(0.7 * BACKLOG_BYTES);
  failure = 'lost';
  for (const key of ['t/a', 't/b']) await fails(store.root.put(key, large, { retry: true }));
  for (const key of ['t/c', 't/d'])
    await fails(store.root.put(key, large, { retry: true, sync: true }));
  failure = undefined;
  expect(await rowsAfterRestart()).toEqual({ old: 1, a: 0, c: 0 });
});

it('does not retry an invalid write', async () => {
  await fails(store.root.put('t/bad', undefined as never, { retry: true }));
  await store.root.put('t/old', TWO);
  expect(await rowsAfterRestart()).toEqual({ old: 2 });
});

it('reports one recovery after a failed write, and one after a failed read', async () => {
  const recovered = vi.fn();
  store.onRecovered(recovered);
  failure = 'lost';
  for (const key of ['t/a', 't/b']) await fails(store.root.put(key, ONE));
  expect(recovered).not.toHaveBeenCalled();
  failure = undefined;
  for (const key of ['t/a', 't/b']) await store.root.put(key, ONE);
  expect(recovered).toHaveBeenCalledTimes(1);
  vi.spyOn(store.db, 'getSync').mockImplementationOnce(() => {
    throw new Error('Too many open files');
  });
  await fails(store.root.get('t/a'));
  await store.root.put('t/a', TWO);
  expect(recovered).toHaveBeenCalledTimes(2);
});

it('does not apply a write that fails because the rows of a removed log cannot be saved', async () => {
  for (const name of await readdir(join(dir, 'db')))
    if (name.endsWith('.log')) await rm(join(dir, 'db', name));
  let isFull = true;
  failCommits(store, ([op]) => (isFull && op?.key === '!' ? 'lost' : undefined));
  await fails(store.root.put('t/old', TWO));
  isFull = false;
  expect(await rowsAfterRestart()).toEqual({ old: 1 });
});
