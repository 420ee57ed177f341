/**
 * The folder of block files, which hold the bytes of large content (src/dht/blocks/block-disk.ts).
 * It is inside the database's folder, so that the files always move together with their index.
 * @module
 */

import { mkdir, open, readdir, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { DiskReserve } from '../base/disk-reserve.ts';
import { BzzzError, systemCode, toBzzzError } from '../base/errors.ts';
import { Semaphore } from '../base/semaphore.ts';
import type { BlockFiles } from '../dht/blocks/block-disk.ts';
import { ignoreMissing, syncDir } from '../system/atomic-write.ts';
import { SpaceKeeper } from './space-keeper.ts';
import { WriteWatchdog } from './write-watchdog.ts';

const FILE_NAME = /^\d{12}$/;
/** Each write to a stalled disk blocks a thread in libuv's pool, which reads need too. */
const MAX_WRITES = 4;

/** @param db the database's folder. */
export function blockFiles(
  db: string,
  reserve: DiskReserve = new SpaceKeeper(db),
  watchdog = new WriteWatchdog(),
): BlockFiles {
  const dir = join(db, 'blocks');
  const pathOf = (id: number): string => join(dir, String(id).padStart(12, '0'));
  let prepared: Promise<void> | undefined;
  const prepare = async (): Promise<void> => {
    // Not recursive: a data directory that was moved away must not be created again.
    await mkdir(dir, { mode: 0o700 }).catch((thrown: unknown) => {
      if (systemCode(thrown) !== 'EEXIST') throw thrown;
    });
    await syncDir(db);
  };
  const writes = new Semaphore(MAX_WRITES, Number.POSITIVE_INFINITY);
  const writing = <A extends unknown[]>(work: (...args: A) => Promise<void>) =>
    onDisk((...args: A) => {
      const refusal = watchdog.refusal();
      return refusal === undefined
        ? watchdog.track(writes.run(() => work(...args)))
        : Promise.reject(refusal);
    });
  return {
    list: onDisk(async () => {
      const names = (await readdir(dir).catch(ignoreMissing)) ?? [];
      return names.filter((name) => FILE_NAME.test(name)).map(Number);
    }),
    reserve,
    write: writing(async (id, parts) => {
      try {
        prepared ??= prepare();
        await prepared;
        await create(pathOf(id), parts).catch(async (thrown: unknown) => {
          // The folder has been removed.
          ignoreMissing(thrown);
          await prepare();
          await create(pathOf(id), parts);
        });
        await syncDir(dir);
      } catch (thrown) {
        prepared = undefined;
        throw thrown;
      }
    }),
    read: onDisk(async (id, at, into) => {
      await using file = await open(pathOf(id), 'r').catch(ignoreMissing);
      if (file === undefined) return undefined;
      for (let done = 0; done < into.length;) {
        const part = await file.read(into, done, into.length - done, at + done);
        if (part.bytesRead === 0) return false;
        done += part.bytesRead;
      }
      return true;
    }),
    remove: writing((id) => unlink(pathOf(id)).catch(ignoreMissing)),
  };
}

async function create(path: string, parts: readonly Uint8Array[]): Promise<void> {
  await using file = await open(path, 'wx', 0o600);
  try {
    const { bytesWritten } = await file.writev(parts);
    // After a short write, `writev` does not report the error.
    if (bytesWritten < parts.reduce((sum, { length }) => sum + length, 0))
      throw new BzzzError('DISK_FAILED', `cannot write ${path}: the disk is full or faulty`);
    await file.datasync();
  } catch (thrown) {
    await unlink(path);
    throw thrown;
  }
}

const onDisk =
  <A extends unknown[], T>(work: (...args: A) => Promise<T>) =>
  (...args: A): Promise<T> =>
    work(...args).catch((thrown: unknown) => {
      throw toBzzzError(thrown, 'DISK_FAILED');
    });
