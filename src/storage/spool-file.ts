/**
 * Files for messages that are being signed. Each loses its name before anything is written, so the
 * system frees its place when it is closed, and also when the process is killed.
 * @module
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { toBzzzError } from '../base/errors.ts';
import { KeyQueue } from '../base/key-queue.ts';
import type { SpoolFile } from '../dht/blocks/spool.ts';

/**
 * @param path for one file after the other, as long as each has a name. A process that is killed in
 * that moment leaves an empty file, which the next one takes.
 * @returns opens a file; it throws DISK_FAILED.
 */
export function spoolFiles(path: string): () => Promise<SpoolFile> {
  const turns = new KeyQueue();
  return () => turns.run('', () => openUnnamed(path));
}

async function openUnnamed(path: string): Promise<SpoolFile> {
  const handle = await onDisk(open(path, 'w+', 0o600));
  try {
    await onDisk(unlink(path));
  } catch (thrown) {
    await handle.close();
    throw thrown;
  }
  return {
    write: (bytes, at) => onDisk(writeAll(handle, bytes, at)),
    async read(at, length, into = new Uint8Array(length)) {
      const { buffer, bytesRead } = await onDisk(handle.read(into, 0, length, at));
      return buffer.subarray(0, bytesRead);
    },
    // Waits for reads that are under way: another file may get the same number afterwards.
    close: () => onDisk(handle.close()),
  };
}

async function writeAll(handle: FileHandle, bytes: Uint8Array, at: number): Promise<void> {
  for (let done = 0; done < bytes.length; ) {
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
