/** Injects one failed write into a key-value store. */
import { BzzzError } from '../../src/base/errors.ts';
import type { KeyValue } from '../../src/base/ports.ts';

/** @param isApplied whether the failed write reaches the disk. */
export function failingDisk(inner: KeyValue, isApplied: boolean) {
  let left = Number.POSITIVE_INFINITY;
  const write = async (work: () => Promise<void>): Promise<void> => {
    if (left-- !== 0) return work();
    if (isApplied) await work();
    throw new BzzzError('DISK_FAILED', 'injected failure');
  };
  const kv: KeyValue = {
    ...inner,
    put: (...args) => write(() => inner.put(...args)),
    del: (...args) => write(() => inner.del(...args)),
    batch: (...args) => write(() => inner.batch(...args)),
  };
  return {
    kv,
    /** Lets `count` writes succeed, and fails the next one. */
    failAfter(count: number): void {
      left = count;
    },
    hasFailed: (): boolean => left < 0,
  };
}
