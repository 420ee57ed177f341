/**
 * Anonymous temporary files for messages to sign and content to upload. Each file is unlinked before
 * anything is written, so the kernel frees its space when it is closed or the process is killed.
 * @module
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { toBzzzError } from '../base/errors.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { SpoolFile } from '../dht/blocks/spool.ts';
import { WriteWatchdog } from './write-watchdog.ts';

/**
 * @param path the name that each file has until it is unlinked. Files are opened one at a time, so
 * they can share it. If the process is killed before the unlink, an empty file remains and is
 * reused.
 * @returns a function that opens a new file, or throws DISK_FAILED.
 */
export function spoolFiles(path: string, watchdog = new WriteWatchdog()): () => Promise<SpoolFile> {
  const queue = new SerialQueue();
  // The files also share the queue for writes, so that a stalled disk blocks only one libuv thread.
  const writing: Writing = (work) => watchdog.track(queue.run(work));
  return () => writing(() => openUnnamed(path, writing));
}

type Writing = <T>(work: () => Promise<T>) => Promise<T>;

async function openUnnamed(path: string, writing: Writing): Promise<SpoolFile> {
  const handle = await onDisk(open(path, 'w+', 0o600));
  try {
    await onDisk(unlink(path));
  } catch (thrown) {
    await handle.close();
    throw thrown;
  }
  return {
    write: (bytes, at) => onDisk(writing(() => writeAll(handle, bytes, at))),
    async read(at, length, into = new Uint8Array(length)) {
      const { buffer, bytesRead } = await onDisk(handle.read(into, 0, length, at));
      return buffer.subarray(0, bytesRead);
    },
    // `close` waits for pending reads. Otherwise they could read another file that reuses the
    // descriptor.
    close: () => onDisk(writing(() => handle.close())),
  };
}

async function writeAll(handle: FileHandle, bytes: Uint8Array, at: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const { bytesWritten } = await handle.write(bytes, done, bytes.length - done, at + done);
    done += bytesWritten;
  }
}

async function onDisk<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
}
