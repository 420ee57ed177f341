/**
 * Tests reopening the database after a failed write, against a fake that mimics LevelDB's torn
 * write-ahead log.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  type Database,
  type Reopening,
  reopenAfterFailure,
} from '../../src/storage/reopen-after-failure.ts';
import { type TestClock, testClock } from '../support/world.ts';

const folder = mkdtempSync(join(tmpdir(), 'bzzz-reopen-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Rows written after a torn record are readable until the database is reopened, and then lost. */
class TornDatabase {
  readonly log: string[] = [];
  opened = 1;
  closed = false;
  /** The outcomes of the next writes, in order. All later writes succeed. */
  readonly outcomes: (() => Promise<void>)[] = [];
  #torn = Number.POSITIVE_INFINITY;

  async put(key: string): Promise<void> {
    if (this.closed) throw Object.assign(new Error('closed'), { code: 'LEVEL_DATABASE_NOT_OPEN' });
    try {
      await this.outcomes.shift()?.();
    } catch (thrown) {
      this.#torn = Math.min(this.#torn, this.log.length);
      throw thrown;
    }
    this.log.push(key);
  }
  del = async (): Promise<void> => {};
  batch = async (): Promise<void> => {};
  get = async (key: string) => (this.log.includes(key) ? Uint8Array.of(1) : undefined);
  async close(): Promise<void> {
    this.closed = true;
  }
  async open(): Promise<void> {
    this.log.splice(this.#torn);
    this.#torn = Number.POSITIVE_INFINITY;
    this.closed = false;
    this.opened++;
  }
}
const full = () =>
  Promise.reject(Object.assign(new Error('no space left'), { code: 'LEVEL_IO_ERROR' }));

let raw: TornDatabase;
let db: Database;
let clock: TestClock;
let guard: Reopening;
beforeEach(() => {
  raw = new TornDatabase();
  db = raw as unknown as Database;
  clock = testClock();
  guard = reopenAfterFailure(db, folder, clock);
});
const put = (key: string) => db.put(key, Uint8Array.of(1));

describe('after a failed write', () => {
  it('the next write goes to a new log', async () => {
    await put('a');
    raw.outcomes.push(full);
    await expect(put('b')).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' });
    await put('c');
    expect(raw.opened).toBe(2);
    await raw.open();
    expect(raw.log).toEqual(['a', 'c']);
  });

  it('a concurrent write is repeated, because it may have landed after the torn record', async () => {
    let release = (): void => {};
    const slow = new Promise<void>((resolve) => {
      release = resolve;
    });
    raw.outcomes.push(() => slow, full);
    const first = put('slow');
    await expect(put('torn')).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' });
    release();
    await first;
    await raw.open();
    expect(raw.log).toEqual(['slow']);
  });

  it('many concurrent writes reopen the database once, and none is lost', async () => {
    raw.outcomes.push(full);
    await expect(put('b')).rejects.toThrow('no space left');
    await Promise.all(['c', 'd', 'e', 'f'].map(put));
    expect(raw.opened).toBe(2);
    await raw.open();
    expect([...raw.log].sort()).toEqual(['c', 'd', 'e', 'f']);
  });

  it('reopening is attempted at most once a second, and only if there is free space', async () => {
    raw.outcomes.push(full, full);
    await expect(put('b')).rejects.toThrow('no space left');
    await expect(put('c')).rejects.toThrow('no space left');
    expect(raw.opened).toBe(2);
    const pending = put('d');
    await expect(pending).rejects.toMatchObject({ code: 'DISK_FAILED', why: 'no space left' });
    clock.advance(1_000);
    await put('e');
    expect(raw.opened).toBe(3);
    const nowhere = new TornDatabase();
    const other = nowhere as unknown as Database;
    reopenAfterFailure(other, '/proc', clock);
    nowhere.outcomes.push(full);
    await expect(other.put('a', Uint8Array.of(1))).rejects.toThrow('no space left');
    await expect(other.put('b', Uint8Array.of(1))).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(nowhere.opened).toBe(1);
    // Reads keep working.
    expect(await other.get('a')).toBeUndefined();
  });

  it('the error is reported until a write succeeds again', async () => {
    expect(guard.writeError()).toBeUndefined();
    raw.outcomes.push(full);
    await expect(put('b')).rejects.toThrow('no space left');
    expect(guard.writeError()).toContain('no space left');
    await put('c');
    expect(guard.writeError()).toBeUndefined();
  });

  it('a failed attempt to reopen names its cause, and is repeated', async () => {
    raw.outcomes.push(full);
    await expect(put('a')).rejects.toThrow('no space left');
    const cause = new Error('IO error: LOCK: Too many open files');
    const code = 'LEVEL_DATABASE_NOT_OPEN';
    vi.spyOn(raw, 'open').mockRejectedValueOnce(Object.assign(new Error('x', { cause }), { code }));
    await expect(put('b')).rejects.toMatchObject({ hint: expect.stringContaining('open files') });
    expect(guard.writeError()).toBe(cause.message);
    clock.advance(1_000);
    await put('c');
    expect(raw.log).toEqual(['c']);
  });

  it('a late write does not reopen a database that was shut down', async () => {
    raw.outcomes.push(full);
    await expect(put('a')).rejects.toThrow('no space left');
    await guard.stop();
    await expect(put('b')).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(raw.opened).toBe(1);
  });

  it('that was only a usage error, the database is not reopened', async () => {
    raw.closed = true;
    await expect(put('a')).rejects.toMatchObject({ code: 'LEVEL_DATABASE_NOT_OPEN' });
    raw.closed = false;
    await put('b');
    expect(raw.opened).toBe(1);
  });
});
