/**
 * Finds out whether this process is the foreground job of its terminal. Node has no tcgetpgrp(3).
 * @module
 */
import { readFileSync } from 'node:fs';
import { isatty } from 'node:tty';
import { hasProc } from './platform.ts';
import { toolOutput } from './program.ts';

/** Returns this process's group and the terminal's foreground group, or nothing if `ps` fails. */
function processGroups(): readonly (string | undefined)[] {
  if (!hasProc()) {
    const line = toolOutput('ps', ['-o', 'pgid=', '-o', 'tpgid=', '-p', `${process.pid}`]);
    return line?.trim().split(/\s+/) ?? [];
  }
  // Fields 5 and 8 of proc_pid_stat(5).
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const [, , group, , , foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return [group, foreground];
}

/** `detached` means that there is no controlling terminal. */
export function jobState(): 'foreground' | 'background' | 'detached' {
  const [group, foreground] = processGroups();
  if (foreground === undefined) return [0, 1, 2].some(isatty) ? 'foreground' : 'detached';
  if (Number(foreground) <= 0) return 'detached';
  return group === foreground ? 'foreground' : 'background';
}
