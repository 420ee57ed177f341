/** The outbox's stores: a shared directory in Node, and IndexedDB in browsers. */
import { mkdtempSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WriteDatabase } from '../../src/client/browser/write-database.ts';
import { WriteFiles } from '../../src/client/node/write-files.ts';
import type { QueuedWrite } from '../../src/client/outbox-policy.ts';
import { memoryWrites, type WriteStore } from '../../src/client/write-store.ts';
import { fakeBrowser } from './fake-browser.ts';

let home: string;
beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-writes-'));
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

const write = (n: number): QueuedWrite => ({
  id: `00${n}-000000-abc`,
  action: 'put',
  address: `ucxl://shared:a@b:c/${n}`,
  request: 'ab'.repeat(16),
  size: 3,
  time: '2026-01-01T00:00:00.000Z',
  hosts: ['h1'],
  refused: null,
});
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const REFUSED = { code: 'CONFLICT', message: 'the latest version is 2' } as const;

/** Each opens the same store twice, as two programs would. */
const STORES: Readonly<Record<string, () => readonly [WriteStore, WriteStore]>> = {
  files: () => {
    const dir = join(home, 'deep/outbox');
    return [new WriteFiles(dir), new WriteFiles(dir)];
  },
  'a browser': () => {
    const browser = fakeBrowser();
    return [new WriteDatabase(browser), new WriteDatabase(browser)];
  },
  memory: () => {
    const store = memoryWrites();
    return [store, store];
  },
};

describe.each(Object.entries(STORES))('queued writes in %s', (_, open) => {
  it('are visible to both programs, in order, until one removes them', async () => {
    const [mine, theirs] = open();
    expect(await mine.list()).toEqual([]);
    await mine.add(write(2), bytes('two'));
    await theirs.add(write(3), new Uint8Array([10, 0, 255]));
    expect(await mine.list()).toEqual([write(2), write(3)]);
    expect(await theirs.content(write(2).id)).toEqual(bytes('two'));
    expect(await mine.content(write(3).id)).toEqual(new Uint8Array([10, 0, 255]));
    await theirs.mark(write(2).id, REFUSED);
    expect((await mine.list())[0]).toEqual({ ...write(2), refused: REFUSED });
    await mine.mark(write(2).id, null);
    expect((await theirs.list())[0]).toEqual(write(2));
    for (const base of [
      { ifVersion: 1, ifPin: 'pin' },
      { ifVersion: 2, ifPin: undefined },
    ]) {
      await mine.rebase(write(2).id, base);
      expect((await theirs.list())[0]).toEqual({ ...write(2), ...base });
    }
    await mine.remove(write(2).id);
    await theirs.remove(write(2).id);
    expect(await theirs.list()).toEqual([write(3)]);
    expect(await theirs.content(write(2).id)).toBeUndefined();
    await mine.remove(write(3).id);
  });
});

describe('the database of a browser', () => {
  it('retries a transaction that the browser aborted', async () => {
    const store = new WriteDatabase(fakeBrowser([new Error('Connection is closing.')]));
    await store.add(write(1), bytes('one'));
    expect(await store.list()).toEqual([write(1)]);
  });

  it('does not restore a write that another tab removes while it is being marked', async () => {
    const browser = fakeBrowser();
    const [mine, theirs] = [new WriteDatabase(browser), new WriteDatabase(browser)];
    await mine.add(write(1), bytes('one'));
    await Promise.all([mine.mark(write(1).id, REFUSED), theirs.remove(write(1).id)]);
    expect(await mine.list()).toEqual([]);
  });

  it('keeps no content of a write that it cannot store', async () => {
    const store = new WriteDatabase(fakeBrowser());
    const invalid = { ...write(1), request: Symbol() } as unknown as QueuedWrite;
    await expect(store.add(invalid, bytes('one'))).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(await store.content(invalid.id)).toBeUndefined();
  });

  it('reports the cause if the retry fails too', async () => {
    const full = new Error('Quota exceeded.');
    const store = new WriteDatabase(fakeBrowser([full, full]));
    await expect(store.add(write(1), bytes('one'))).rejects.toMatchObject({
      code: 'DISK_FAILED',
      why: 'Quota exceeded.',
    });
    expect(await store.list()).toEqual([]);
  });
});

describe('files', () => {
  it('are private to the user, and are delivered by one program at a time', async () => {
    const dir = join(home, 'lock');
    const [mine, theirs] = [new WriteFiles(dir), new WriteFiles(dir)];
    await mine.add(write(1), bytes('one'));
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    expect(statSync(join(dir, `${write(1).id}.write`)).mode & 0o777).toBe(0o600);
    const both = mine.exclusively(async () => {
      expect(await theirs.exclusively(async () => undefined)).toBe(false);
    });
    expect(await both).toBe(true);
    expect(await theirs.exclusively(async () => undefined)).toBe(true);
    expect(readdirSync(dir)).toEqual([`${write(1).id}.write`]);
  });

  it('are taken over from a killed program', async () => {
    const dir = join(home, 'stale');
    const store = new WriteFiles(dir);
    await store.add(write(1), bytes('one'));
    const lock = join(dir, 'lock');
    writeFileSync(lock, String(process.pid));
    expect(await store.exclusively(async () => undefined)).toBe(false);
    // The process id has been reused by another program.
    utimesSync(lock, new Date(Date.now() - 60_000), new Date(Date.now() - 60_000));
    expect(await store.exclusively(async () => undefined)).toBe(true);
    writeFileSync(lock, '4194305');
    expect(await store.exclusively(async () => undefined)).toBe(true);
  });

  it('that are corrupt become dead letters', async () => {
    const dir = join(home, 'damaged');
    const store = new WriteFiles(dir);
    await store.add(write(1), bytes('one'));
    writeFileSync(join(dir, '002-000000-abc.write'), 'nonsense');
    const [whole, damaged] = await store.list();
    expect(whole).toEqual(write(1));
    expect(damaged?.refused).toMatchObject({ code: 'STORE_CORRUPT' });
    await store.remove('002-000000-abc');
    expect(await store.list()).toHaveLength(1);
  });
});

it('starts a transaction again that the browser never ends', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const browser = fakeBrowser();
  const pending = { onsuccess: null, onerror: null, onupgradeneeded: null };
  vi.spyOn(browser.indexedDB, 'open').mockReturnValueOnce(pending as never);
  const listed = new WriteDatabase(browser).list();
  vi.advanceTimersByTime(3_000);
  expect(await listed).toEqual([]);
});
