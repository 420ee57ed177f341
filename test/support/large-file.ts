/**
 * Writes large files of non-repeating data, and measures the memory of the processes that handle
 * them.
 */
import { createHash } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';

export const MIB = 1_048_576;
const PAGE_BYTES = 4_096;

export function writeNoise(path: string, size: number, seed: string): void {
  const out = openSync(path, 'w');
  let hash = createHash('sha256').update(seed).digest();
  const mib = Buffer.alloc(MIB);
  for (let at = 0; at < size; at += MIB) {
    for (let page = 0; page < MIB; page += PAGE_BYTES) {
      hash = createHash('sha256').update(hash).digest();
      mib.fill(hash, page, page + PAGE_BYTES);
    }
    writeSync(out, mib, 0, Math.min(MIB, size - at));
  }
  closeSync(out);
}

/** Returns a process's memory in MiB, or 0 if it has exited. */
export function memoryOf(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1_024;
  } catch {
    return 0;
  }
}

/**
 * Samples the memory of processes.
 * @returns a function that stops sampling and returns each peak in MiB.
 */
export function watchMemory(pids: readonly number[]): () => readonly number[] {
  const most = pids.map(memoryOf);
  const timer = setInterval(() => {
    for (const [i, pid] of pids.entries()) most[i] = Math.max(most[i] ?? 0, memoryOf(pid));
  }, 10);
  return () => {
    clearInterval(timer);
    return most;
  };
}
