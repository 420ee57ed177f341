/**
 * Scales connection limits to the process's limit of open files, so that clients cannot take the
 * descriptors that the database and the peers need.
 * @module
 */
import { readFileSync } from 'node:fs';

/** Connections that the kernel queues for a listening socket. Node's 511 is too few for a burst. */
export const LISTEN_BACKLOG = 4_096;

const FEWEST = 128;
const MOST = 1_024;

/** The size of one pool of short-lived connections: an eighth of the limit, from 128 to 1,024. */
export function connectionPoolSize(limits = processLimits()): number {
  const soft = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  return Math.max(FEWEST, Math.min(MOST, Math.floor(soft / 8)));
}

function processLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8');
  } catch {
    // Without /proc, assume the usual limit. Node raises it to the hard limit when it starts.
    return '';
  }
}
