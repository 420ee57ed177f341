/**
 * Writes the log to standard error without ever blocking the process.
 * @module
 */
import { closeSync, constants, fstatSync, openSync, readFileSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { systemCode } from '../../base/errors.ts';
import type { LinePort } from './lines.ts';

const STDERR = 2;
const RETRY_MS = 50;
/** Longest delay of the process's end for its last lines. */
const LAST_MS = 200;
const LAST_STEP_MS = 10;

/** An output whose writes return 0 where they would block. */
export function standardError(): LinePort {
  const fd = nonBlocking();
  return {
    write(bytes) {
      try {
        return writeSync(fd, bytes);
      } catch (thrown) {
        if (systemCode(thrown) === 'EAGAIN') return 0;
        throw thrown;
      }
    },
    later: (next) => void setTimeout(next, RETRY_MS).unref(),
  };
}

/** Calls `flush` at the end of the process until nothing is left, for at most {@link LAST_MS}. */
export function flushAtExit(flush: () => boolean): void {
  process.once('exit', () => {
    const still = new Int32Array(new SharedArrayBuffer(4));
    for (let ms = 0; !flush() && ms < LAST_MS; ms += LAST_STEP_MS) {
      Atomics.wait(still, 0, 0, LAST_STEP_MS);
    }
  });
}

/** @returns a descriptor of standard error whose writes fail with EAGAIN instead of blocking. */
function nonBlocking(): number {
  if (isatty(STDERR)) return ownTerminal() ?? STDERR;
  // Creating this stream makes a pipe or socket non-blocking; a file never blocks.
  void process.stderr;
  return STDERR;
}

/**
 * Opens the terminal again, because the descriptor from the shell is shared: making it non-blocking
 * would make the shell's non-blocking too.
 * @returns undefined if the terminal belongs to another user and does not control this process.
 */
function ownTerminal(): number | undefined {
  const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
  for (const path of [`/proc/self/fd/${STDERR}`, '/dev/tty']) {
    if (path === '/dev/tty' && !isControlling()) continue;
    try {
      const fd = openSync(path, flags);
      if (isatty(fd)) return fd;
      closeSync(fd);
    } catch {
      // No permission: try the next path, or use the shared descriptor.
    }
  }
  return undefined;
}

/** Whether /dev/tty is the terminal of standard error; see proc(5), `tty_nr`. */
function isControlling(): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    // The second field, the program's name in parentheses, may contain blanks.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return Number(fields[4]) === fstatSync(STDERR).rdev;
  } catch {
    return false;
  }
}
