/**
 * The process's open-file limit. Connection limits scale with it, so that clients cannot exhaust the
 * descriptors that the database and the peers need. If they run out anyway, the process must survive.
 * @module
 */
import { closeSync, openSync, readFileSync } from 'node:fs';
import os from 'node:os';
import { isOutOfDescriptors, systemReason } from '../base/system-reason.ts';

/**
 * The kernel's accept queue for a listening socket. Node's default of 511 is too small for a burst.
 */
export const LISTEN_BACKLOG = 4_096;

const MIN_POOL_SIZE = 128;
const MAX_POOL_SIZE = 1_024;

/**
 * The size of one pool of short-lived connections: 1/8 of the open-file limit, but at least 128 and
 * at most 1,024.
 */
export function connectionPoolSize(limits = processLimits()): number {
  const soft = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  return Math.max(MIN_POOL_SIZE, Math.min(MAX_POOL_SIZE, Math.floor(soft / 8)));
}

function processLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8');
  } catch {
    // Without /proc, assume a high limit. Node raises the soft limit to the hard limit at startup.
    return '';
  }
}

/** With fewer free descriptors, even one request can fail. */
const MIN_FREE_DESCRIPTORS = 4;

/** @returns why this process cannot open a few more files or sockets, or undefined if it can. */
export function descriptorShortage(): string | undefined {
  const opened: number[] = [];
  try {
    while (opened.length < MIN_FREE_DESCRIPTORS) opened.push(openSync(os.devNull, 'r'));
    return undefined;
  } catch (thrown) {
    return isOutOfDescriptors(thrown) ? systemReason(thrown, os.devNull) : undefined;
  } finally {
    for (const fd of opened) closeSync(fd);
  }
}

/**
 * Patches `os.networkInterfaces` to repeat its last result if it fails. It needs a free descriptor,
 * and libp2p calls it from timers and event handlers, where an error would end the process. Always
 * call it as a method of `os`, because a named import keeps the original function.
 */
export function rememberInterfaces(): void {
  const read = os.networkInterfaces;
  let last: ReturnType<typeof read> | undefined;
  os.networkInterfaces = () => {
    try {
      last = read();
    } catch (thrown) {
      if (last === undefined) throw thrown;
    }
    return last;
  };
  try {
    last = read();
  } catch {
    // A sandbox forbids the call. That is an error only for a caller that needs the result.
  }
}
