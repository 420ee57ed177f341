/**
 * Tests the store on a full or read-only disk: writes are refused, none is lost, and the store
 * recovers (P5).
 */

import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmdirSync, statfsSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { LocalRecords } from '../../src/dht/backends/local-records.ts';
import { Counters } from '../../src/dht/counters.ts';
import { Journal } from '../../src/dht/storage/journal.ts';
import { DiskProbe } from '../../src/storage/disk-probe.ts';
import { availableSpace, sizeOfFiles } from '../../src/storage/disk-space.ts';
import { openStore, type Store } from '../../src/storage/store.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { contentKey, EMPTY_DATASTORE, RULES } from '../dht/support.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';
import { steadyClock } from '../support/steady-clock.ts';
import { memoryKeyValue, quietLogger } from '../support/world.ts';

const reason = whyNoDisk();

describe.skipIf(reason !== undefined)('a store on a full disk', () => {
  let folder: string;
  let store: Store;
  const filler = () => join(folder, 'filler');
  const fill = (leave: number): void => {
    const { bavail, bsize } = statfsSync(folder);
    writeFileSync(filler(), Buffer.alloc(Math.max(0, bavail * bsize - leave)));
  };
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'bzzz-full-'));
    mountDisk(folder, 'size=64m,nr_inodes=200');
    store = await openStore(join(folder, 'db'), 'create');
  });
  afterEach(async () => {
    await store.close();
    unmountDisk(folder);
    rmdirSync(folder);
  });

  const recordsOn = ({ root }: Store): LocalRecords => {
    const shared = { rules: RULES, random: systemRandom, log: quietLogger };
    const counters = new Counters();
    const journal = new Journal({ ...shared, counters, disk: root.sub('journal') });
    const self = 'self' as PeerId;
    const members = (): readonly PeerId[] => [self, 'other' as PeerId];
    const deps = { ...shared, self, members, journal, counters, clock: steadyClock };
    return new LocalRecords({ ...deps, datastore: EMPTY_DATASTORE });
  };
  /**
   * Writes `count` records of up to 20 KB from eight concurrent writers.
   * @returns how many were refused.
   */
  async function write(
    records: LocalRecords,
    acknowledged: Map<string, Uint8Array>,
    count: number,
  ): Promise<number> {
    let refused = 0;
    let left = count;
    const writer = async (): Promise<void> => {
      while (left-- > 0) {
        const value = new Uint8Array(randomBytes(100 + Math.floor(Math.random() * 20_000)));
        const suffix = contentKey(value);
        try {
          await records.put('c', suffix, value);
          acknowledged.set(suffix, value);
        } catch (thrown) {
          expect(thrown).toMatchObject({ code: 'DISK_FAILED' });
          refused++;
        }
      }
    };
    await Promise.all(Array.from({ length: 8 }, writer));
    return refused;
  }
  async function readAll(
    records: LocalRecords,
    acknowledged: ReadonlyMap<string, Uint8Array>,
  ): Promise<void> {
    for (const [suffix, value] of acknowledged) {
      expect((await records.get('c', suffix))?.value).toEqual(value);
    }
  }

  it.each([0, 5_000, 65_536])(
    'with %i bytes left refuses writes, serves reads, and recovers once space is freed',
    async (leave) => {
      const acknowledged = new Map<string, Uint8Array>();
      let records = recordsOn(store);
      expect(await write(records, acknowledged, 60)).toBe(0);
      fill(leave);
      expect(await write(records, acknowledged, 200)).toBeGreaterThan(100);
      expect(await records.probe()).toMatchObject({ status: 'failed', error_count: 1 });
      await readAll(records, acknowledged);
      unlinkSync(filler());
      await new Promise((resolve) => setTimeout(resolve, 1_100));
      expect(await write(records, acknowledged, 100)).toBe(0);
      expect(await records.probe()).toMatchObject({ status: 'healthy' });
      // Without the wrapper, LevelDB would acknowledge these writes and lose them here.
      await store.close();
      store = await openStore(join(folder, 'db'), 'create');
      records = recordsOn(store);
      await readAll(records, acknowledged);
      expect(acknowledged.size).toBeGreaterThanOrEqual(160);
    },
  );

  it('recovers after filling the disk itself, once other files are removed', async () => {
    const acknowledged = new Map<string, Uint8Array>();
    const records = recordsOn(store);
    fill(12 * 1_048_576);
    let refused = 0;
    for (let i = 0; i < 30 && refused === 0; i++) refused = await write(records, acknowledged, 100);
    expect(refused).toBeGreaterThan(0);
    unlinkSync(filler());
    await new Promise((resolve) => setTimeout(resolve, 1_100));
    expect(await write(records, acknowledged, 20)).toBe(0);
    await readAll(records, acknowledged);
  });

  /** Writes rows of 32 KiB. @returns their keys. */
  async function plant(count: number): Promise<readonly string[]> {
    const keys = Array.from({ length: count }, () => randomBytes(8).toString('hex'));
    for (const key of keys) await store.root.sub('rows').put(key, randomBytes(32_768));
    return keys;
  }
  async function erase(keys: readonly string[]): Promise<void> {
    await store.root.sub('rows').batch(keys.map((key) => ({ type: 'del', key })));
    await store.sweep('rows');
  }
  function useUpInodes(): void {
    for (let i = statfsSync(folder).ffree; i > 0; i--) writeFileSync(join(folder, `f${i}`), '');
  }
  const tableBytes = () => sizeOfFiles(join(folder, 'db'), (name) => /\.(ldb|log)$/.test(name));

  it.each([
    ['bytes', () => fill(0), '0 MiB free'],
    ['inodes', useUpInodes, '0 inodes free'],
  ])('without free %s says so, and deletes rows by using its ballast', async (_, useUp, why) => {
    const keys = await plant(300);
    await store.sweep('rows');
    await store.freeSpace();
    useUp();
    await expect(plant(100)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await expect(erase(keys)).rejects.toMatchObject({ why: expect.stringContaining(why) });
    expect(store.writeError()).toContain(why);
    await store.reserve.prepareDeletion();
    await erase(keys.slice(100));
    expect(await tableBytes()).toBeLessThan(150 * 32_768);
    expect(await store.root.sub('rows').get(keys[0]!)).toHaveLength(32_768);
  });

  it.each([
    ['flush', useUpInodes],
    ['compaction', () => fill(1_048_576)],
  ])('does not report a sweep as done if its %s failed', async (_, useUp) => {
    const keys = await plant(90);
    await store.sweep('rows');
    useUp();
    await expect(erase(keys.slice(0, 1))).rejects.toMatchObject({ code: 'DISK_FAILED' });
  });

  it('recovers by itself when a failed compaction has taken the last space', async () => {
    await plant(90);
    await store.sweep('rows');
    await store.freeSpace();
    fill(1_048_576);
    await expect(store.sweep('rows')).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await plant(1);
    expect(store.writeError()).toBeUndefined();
  });

  it('deletes at the first attempt after a compaction has failed unnoticed', async () => {
    const keys = await plant(30);
    await store.freeSpace();
    fill(0);
    const level = store.db as unknown as { compactRange(a: string, b: string): Promise<void> };
    await level.compactRange('a', 'z');
    expect(store.writeError()).toBeUndefined();
    await store.reserve.prepareDeletion();
    await erase(keys);
    expect(await tableBytes()).toBeLessThan(32_768);
  });

  it('opens without a free byte if it has ballast, and otherwise says what it needs', async () => {
    await plant(20);
    await store.freeSpace();
    await store.close();
    fill(0);
    store = await openStore(join(folder, 'db'), 'existing');
    await plant(10);
    await store.reserve.prepareDeletion();
    await store.close();
    unlinkSync(filler());
    fill(0);
    await expect(openStore(join(folder, 'db'), 'existing')).rejects.toMatchObject({
      why: '0 MiB free, 1 MiB required',
    });
  });

  it('leaves its ballast out of the free space that it exports', async () => {
    const { bytes } = await store.freeSpace();
    const probe = new DiskProbe({ ...store, root: memoryKeyValue() }, systemClock);
    probe.tick(false);
    await expect.poll(() => probe.availableBytes).toBe((await availableSpace(folder)).bytes);
    expect(probe.availableBytes).toBeLessThan(bytes);
  });

  it('keeps automatic snapshots out of its reserve, but not off another disk', async () => {
    const { reserve } = store;
    expect(await reserve.roomForSnapshot(folder, false)).toBeGreaterThan(0);
    fill(32 * 1_048_576);
    expect(await reserve.roomForSnapshot(folder, false)).toBe(0);
    expect(await reserve.roomForSnapshot(folder, true)).toBe(0);
    const other = join(folder, 'snapshots');
    mkdirSync(other);
    mountDisk(other, 'size=2m,nr_inodes=0');
    try {
      expect(await reserve.roomForSnapshot(other, false)).toBe(Infinity);
      expect(await reserve.roomForSnapshot(other, true)).toBe(1_048_576);
      // Like btrfs, this file system reports zero inodes.
      expect(await availableSpace(other)).toMatchObject({ inodes: Infinity });
    } finally {
      unmountDisk(other);
    }
  });

  it('that is read-only fails to open with a clear error', async () => {
    const other = join(folder, 'other');
    mkdirSync(other);
    mountDisk(other, 'ro');
    try {
      await expect(openStore(join(other, 'db'), 'create')).rejects.toMatchObject({
        code: 'DISK_FAILED',
      });
    } finally {
      unmountDisk(other);
    }
  });
});
