/**
 * A setup file that reports each test file's wall time and CPU time. CPU time includes all child
 * processes, such as daemons.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { afterAll } from 'vitest';
import type { Spent } from './times.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** Absent on systems without /proc. */
    spent?: Spent;
  }
}

interface Process {
  readonly parent: number;
  /** CPU ticks of the process and of its exited children. */
  readonly ticks: number;
}

/** The same on every Linux platform that Node supports. */
const TICKS_PER_SECOND = 100;

/**
 * Parses proc_pid_stat(5). Fields are counted from the end of the name, which may contain any
 * character.
 */
function processOf(pid: string): Process | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number);
    const [parent = 0] = fields.slice(1);
    return { parent, ticks: fields.slice(11, 15).reduce((sum, one) => sum + one, 0) };
  } catch {
    // The process exited after it was listed.
    return undefined;
  }
}

/** Returns the CPU seconds used by this process and all its descendants. */
function cpuSeconds(): number {
  const all = new Map<number, Process>();
  for (const name of readdirSync('/proc')) {
    const found = /^\d+$/.test(name) ? processOf(name) : undefined;
    if (found !== undefined) all.set(Number(name), found);
  }
  const isMine = (pid: number): boolean => {
    for (let at = pid; at > 1; at = all.get(at)?.parent ?? 0) if (at === process.pid) return true;
    return false;
  };
  const mine = [...all].filter(([pid]) => isMine(pid));
  return mine.reduce((sum, [, { ticks }]) => sum + ticks, 0) / TICKS_PER_SECOND;
}

if (process.platform === 'linux') {
  const before = { wall: performance.now(), cpu: cpuSeconds() };
  // biome-ignore lint/correctness/noEmptyPattern: the runner accepts nothing else in this place
  afterAll(({}, file) => {
    const wall = (performance.now() - before.wall) / 1000;
    file.meta.spent = { wall, cpu: cpuSeconds() - before.cpu };
  });
}
