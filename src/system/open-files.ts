/**
 * Scales connection limits to the process's open-file limit, so that clients cannot exhaust the
 * descriptors that the database and the peers need.
 * @module
 */
import { readFileSync } from 'node:fs';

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
