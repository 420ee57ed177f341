/**
 * Non-blocking writes to standard error, so that a stalled log reader or disk cannot stall the
 * process.
 * @module
 */
import { closeSync, constants, fstatSync, openSync, readFileSync, write, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { systemCode } from '../../base/errors.ts';
import type { LogOutput } from './buffer.ts';

const STDERR = 2;
const RETRY_MS = 50;
/** How long the process may delay its exit to flush the last lines. */
const EXIT_FLUSH_MS = 200;
const EXIT_POLL_MS = 10;

/** Returns an output whose writes return 0 instead of blocking. */
export function standardError(): LogOutput {
  if (fstatSync(STDERR).isFile()) return fileOutput(STDERR);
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

/**
 * A write to a regular file blocks while its disk is stalled, whatever the descriptor's flags. It
 * therefore runs on a worker thread, and the caller gets its result by repeating the call.
 */
function fileOutput(fd: number): LogOutput {
  let isWriting = false;
  let isExiting = false;
  let result: number | Error | undefined;
  let onWritten: (() => void) | undefined;
  process.prependOnceListener('exit', () => {
    isExiting = true;
  });
  return {
    write(bytes) {
      // No callback runs during an exit. The worker gets one poll interval to finish its line.
      if (isExiting && isWriting) {
        [isWriting, result] = [false, bytes.length];
        return 0;
      }
      const last = result;
      result = undefined;
      if (last instanceof Error) throw last;
      if (last !== undefined) return last;
      if (isExiting) return writeSync(fd, bytes);
      if (isWriting) return 0;
      isWriting = true;
      write(fd, bytes, (error, written) => {
        [isWriting, result] = [false, error ?? written];
        onWritten?.();
      });
      return 0;
    },
    later(next) {
      onWritten = next;
    },
  };
}

/** At process exit, calls `flush` until it returns true, for at most {@link EXIT_FLUSH_MS}. */
export function flushAtExit(flush: () => boolean): void {
  process.once('exit', () => {
    const sleepCell = new Int32Array(new SharedArrayBuffer(4));
    for (let ms = 0; !flush() && ms < EXIT_FLUSH_MS; ms += EXIT_POLL_MS) {
      Atomics.wait(sleepCell, 0, 0, EXIT_POLL_MS);
    }
  });
}

/** @returns a descriptor for standard error whose writes fail with EAGAIN instead of blocking. */
function nonBlocking(): number {
  if (isatty(STDERR)) return reopenTerminal() ?? STDERR;
  // Creating this stream makes a pipe or socket non-blocking.
  void process.stderr;
  return STDERR;
}

/**
 * Reopens the terminal. The inherited descriptor is shared with the shell, so making it
 * non-blocking would affect the shell too.
 * @returns undefined if the terminal belongs to another user and is not the controlling terminal.
 */
function reopenTerminal(): number | undefined {
  const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
  for (const path of [`/proc/self/fd/${STDERR}`, '/dev/tty']) {
    if (path === '/dev/tty' && !isControlling()) continue;
    try {
      const fd = openSync(path, flags);
      if (isatty(fd)) return fd;
      closeSync(fd);
    } catch {
      // Permission denied: try the next path, or fall back to the shared descriptor.
    }
  }
  return undefined;
}

/** Whether standard error is the controlling terminal, /dev/tty. See `tty_nr` in proc(5). */
function isControlling(): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    // The second field is the program name in parentheses, which may contain spaces.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return Number(fields[4]) === fstatSync(STDERR).rdev;
  } catch {
    return false;
  }
}
