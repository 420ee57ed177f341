/**
 * Exclusive file locks with flock(2). Node lacks the call, so flock(1) makes it on a descriptor
 * that it inherits. The lock belongs to the open file, which this process keeps, and the kernel
 * releases it when the process ends for any reason.
 * @module
 */

import { constants, type FileHandle, open, readFile, stat } from 'node:fs/promises';
import { systemCode } from '../base/errors.ts';
import { ignoreMissing } from './atomic-write.ts';
import { Program } from './program.ts';

export interface LockOptions {
  /** Ends the wait for another holder of the lock. */
  readonly signal?: AbortSignal | undefined;
  /** Called before waiting for another holder. */
  readonly onWait?: (() => void) | undefined;
}

export interface LockedFile {
  /** Closing it releases the lock. */
  readonly file: FileHandle;
  /** Why the file is not writable, if it is open for reading only. */
  readonly readOnly: unknown;
  /** False if the system or the file system has no locks. */
  readonly isLocked: boolean;
}

/** Runs one of the system's own tools, whatever the user's `PATH`, without input or messages. */
export const TOOL_OPTIONS = {
  input: '',
  stderr: 'ignore',
  env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? '/usr/local/bin'}` },
  isolated: true,
  leftovers: 'keep',
} as const;

/** The exit code of `flock -n` if another process has the lock. */
const HELD = 1;

/**
 * Opens and locks the file that `path` names. A holder may replace or delete the file, so the lock
 * counts only if the name still refers to the same inode afterwards.
 * @returns undefined if the file does not exist and `create` is false.
 * @throws file system errors; the signal's reason.
 */
export async function lockFile(
  path: string,
  create: boolean,
  options: LockOptions,
): Promise<LockedFile | undefined> {
  for (;;) {
    const opened = await openForLock(path, create);
    if (opened === undefined) return undefined;
    try {
      const isLocked = await flock(opened.file, options);
      if (!isLocked || (await isNamed(opened.file, path))) return { ...opened, isLocked };
    } catch (thrown) {
      await opened.file.close();
      throw thrown;
    }
    await opened.file.close();
  }
}

/** Whether `path` still refers to an open file. */
async function isNamed(file: FileHandle, path: string): Promise<boolean> {
  const held = await file.stat({ bigint: true });
  const named = await stat(path, { bigint: true }).catch(ignoreMissing);
  return named?.dev === held.dev && named.ino === held.ino;
}

/** NFS grants an exclusive lock only on a file that is open for writing. */
async function openForLock(
  path: string,
  create: boolean,
): Promise<Omit<LockedFile, 'isLocked'> | undefined> {
  const { O_CREAT, O_NOFOLLOW, O_RDONLY, O_RDWR, O_WRONLY } = constants;
  try {
    const file = await open(path, O_RDWR | O_NOFOLLOW | (create ? O_CREAT : 0), 0o644);
    return { file, readOnly: undefined };
  } catch (refused) {
    if (!create && systemCode(refused) === 'ENOENT') return undefined;
    for (const flags of [O_WRONLY, O_RDONLY]) {
      // If both fail, the first error is reported.
      const file = await open(path, flags | O_NOFOLLOW).catch(() => undefined);
      if (file !== undefined) return { file, readOnly: flags === O_RDONLY ? refused : undefined };
    }
    throw refused;
  }
}

async function flock(file: FileHandle, wait: LockOptions): Promise<boolean> {
  const run = async (flags: readonly string[], signal?: AbortSignal): Promise<number | null> => {
    const options = { ...TOOL_OPTIONS, stdout: file.fd };
    // If the tool is missing, the caller learns that there is no lock.
    const program = await Program.start('flock', ['-x', ...flags, '1'], options).catch(() => {});
    if (program === undefined) return null;
    const kill = (): void => program.kill();
    if (signal?.aborted) kill();
    signal?.addEventListener('abort', kill);
    const { code } = await program.exited;
    signal?.removeEventListener('abort', kill);
    signal?.throwIfAborted();
    return code;
  };
  const code = await run(['-n']);
  if (code !== HELD) return code === 0;
  if (await isHeldByAncestor(file)) return true;
  wait.onWait?.();
  return (await run([], wait.signal)) === 0;
}

/** Recognizes `flock FILE bzzz ...`, where waiting would never end. */
async function isHeldByAncestor(file: FileHandle): Promise<boolean> {
  // Without /proc, no holder is recognized.
  const read = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');
  const { ino } = await file.stat({ bigint: true });
  const held = new RegExp(`^\\d+: FLOCK +ADVISORY +WRITE +(\\d+) \\w+:\\w+:${ino} `, 'm');
  const holder = Number(held.exec(await read('/proc/locks'))?.[1]);
  for (let pid = process.ppid; pid > 0;) {
    if (pid === holder) return true;
    pid = Number(/^PPid:\s+(\d+)/m.exec(await read(`/proc/${pid}/status`))?.[1]);
  }
  return false;
}
