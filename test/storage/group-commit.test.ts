/** Tests group commit against a fake database that can block, and that rejects certain keys. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { commitInGroups } from '../../src/storage/group-commit.ts';
import type { Database } from '../../src/storage/reopen-after-failure.ts';
import { WriteWatchdog } from '../../src/storage/write-watchdog.ts';

interface Change {
  readonly type: string;
  readonly key: string;
}

/** Records each batch, and blocks it until `release` is called. */
class SlowDatabase {
  readonly groups: { readonly keys: string; readonly sync: boolean | undefined }[] = [];
  readonly #held: (() => void)[] = [];

  batch = async (changes: readonly Change[], options: { sync?: boolean }): Promise<void> => {
    const keys = changes.map(({ type, key }) => (type === 'put' ? key : `-${key}`)).join(' ');
    this.groups.push({ keys, sync: options.sync });
    await new Promise<void>((resolve) => this.#held.push(resolve));
    if (keys.includes('bad')) throw new Error(`refused: ${keys}`);
  };

  async release(): Promise<void> {
    this.#held.shift()?.();
    await nextTurn();
    await nextTurn();
  }
}

let slow: SlowDatabase;
let db: Database;
let idle: () => Promise<void>;
let watchdog: WriteWatchdog;
beforeEach(() => {
  slow = new SlowDatabase();
  db = slow as unknown as Database;
  watchdog = new WriteWatchdog();
  idle = commitInGroups(db, watchdog);
});
const bytes = Uint8Array.of(1);
const settledBy = async (work: Promise<unknown>): Promise<boolean> =>
  Promise.race([work.then(() => true), Promise.resolve().then(() => false)]);

describe('writes', () => {
  it('are refused while a commit hangs, and those with `retry` follow the earlier ones', async () => {
    const first = db.put('a', bytes);
    await nextTurn();
    const queued = db.put('token', bytes);
    for (let i = 0; i < 2; i++) watchdog.tick(1_000);
    const refusal = { code: 'DISK_FAILED' };
    await expect(db.put('lost', bytes)).rejects.toMatchObject(refusal);
    await expect(db.del('token', { retry: true } as object)).rejects.toMatchObject(refusal);
    await slow.release();
    await slow.release();
    await Promise.all([first, queued, idle()]);
    expect(slow.groups).toEqual([
      { keys: 'a', sync: false },
      { keys: '-token', sync: true },
    ]);
  });

  it('in the same tick form one group, and those that arrive during its commit form the next', async () => {
    const first = [db.put('a', bytes), db.put('b', bytes), db.del('c')];
    await nextTurn();
    const second = [db.put('d', bytes), db.batch([{ type: 'del', key: 'e' }])];
    expect(slow.groups).toEqual([{ keys: 'a b -c', sync: false }]);
    await slow.release();
    await Promise.all(first);
    expect(slow.groups[1]).toEqual({ keys: 'd -e', sync: false });
    await slow.release();
    await Promise.all(second);
    await idle();
    expect(slow.groups).toHaveLength(2);
  });

  it('that one event causes form one group, however many microtasks lie between them', async () => {
    const first = db.put('a', bytes);
    for (let i = 0; i < 20; i++) await Promise.resolve();
    const second = db.put('b', bytes);
    await nextTurn();
    await slow.release();
    expect(slow.groups).toEqual([{ keys: 'a b', sync: false }]);
    await Promise.all([first, second]);
  });

  it('start before the call returns if they are immediate, but never overtake another write', async () => {
    const all = [db.put('a', bytes, { immediate: true } as object)];
    expect(slow.groups).toEqual([{ keys: 'a', sync: false }]);
    all.push(db.put('b', bytes), db.put('c', bytes, { immediate: true } as object));
    await slow.release();
    await slow.release();
    await Promise.all(all);
    expect(slow.groups.map(({ keys }) => keys)).toEqual(['a', 'b c']);
  });

  it('do not wait for the end of the turn once an immediate write joins them', async () => {
    const all = [db.put('a', bytes), db.put('b', bytes, { immediate: true } as object)];
    await Promise.resolve();
    expect(slow.groups).toEqual([{ keys: 'a b', sync: false }]);
    await slow.release();
    await Promise.all(all);
  });

  it('are all fsynced before they are acknowledged if any write in the group asks for it', async () => {
    const both = [db.put('a', bytes), db.put('b', bytes, { sync: true })];
    await nextTurn();
    expect(slow.groups).toEqual([{ keys: 'a b', sync: true }]);
    expect(await settledBy(Promise.all(both))).toBe(false);
    await slow.release();
    await Promise.all(both);
    const after = db.put('c', bytes);
    await nextTurn();
    expect(slow.groups[1]).toEqual({ keys: 'c', sync: false });
    await slow.release();
    await after;
  });

  it('to the same key in one group keep only the last', async () => {
    const all = [db.put('a', bytes), db.del('a'), db.put('b', bytes), db.put('a', bytes)];
    await nextTurn();
    expect(slow.groups[0]?.keys).toBe('a b');
    await slow.release();
    await Promise.all(all);
  });

  it('are retried individually if their group fails', async () => {
    const good = [db.put('a', bytes), db.put('c', bytes)];
    const bad = db.put('bad', bytes).catch((error: Error) => error.message);
    await nextTurn();
    for (let i = 0; i < 4; i++) await slow.release();
    await Promise.all(good);
    expect(await bad).toBe('refused: bad');
    expect(slow.groups.map(({ keys }) => keys)).toEqual(['a c bad', 'a', 'c', 'bad']);
  });

  it('can be awaited before the database is closed', async () => {
    const write = db.put('a', bytes);
    const over = idle();
    await nextTurn();
    expect(await settledBy(over)).toBe(false);
    await slow.release();
    await Promise.all([write, over]);
    await idle();
  });
});
