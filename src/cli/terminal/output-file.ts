/**
 * Writes output files safely. It keeps `--out` from overwriting an unrelated file by mistake.
 * @module
 */

import { open } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { counted } from '../../base/counted.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { idleClock } from '../../client/host-clock.ts';
import {
  type Content,
  type FileOptions,
  isWrittenDirectly,
  replaceFile,
  requireNoHardLinks,
  UserFile,
} from '../../system/user-file.ts';
import { type Prompt, requireName } from './confirm.ts';
import type { Context } from './context.ts';
import { beforeFatalSignal } from './fatal-signals.ts';
import { notToStdout } from './output-arguments.ts';
import { visible, warningLines } from './text.ts';

/** This many bytes are enough to recognise a file that the same command wrote earlier. */
const HEAD_BYTES = 256;

export interface ExistingFile {
  readonly size: number;
  readonly head: Uint8Array;
  readonly nlink: number;
}

/** Inspects a file. Returns undefined if there is none, or for a pipe or a device. */
async function inspect(path: string): Promise<ExistingFile | undefined> {
  try {
    // `-` is standard output. Opening a named pipe would wait for a writer.
    if (path === '-' || (await isWrittenDirectly(path))) return undefined;
    await using file = await open(path, 'r');
    const { size, nlink } = await file.stat();
    const { buffer, bytesRead } = await file.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return { size, nlink, head: buffer.subarray(0, bytesRead) };
  } catch {
    // The file is missing or unreadable. If it cannot be written either, the later write reports
    // that.
    return undefined;
  }
}

const overwritePrompt = (path: string, { size }: ExistingFile): Prompt => ({
  text: `${visible(path)} already exists and contains a different kind of data (${counted(size, 'byte')}).\n`,
  subject: 'file',
  names: [basename(path), path],
});

/**
 * Protects a file that does not look like this command's output. On a terminal, the user can confirm
 * the overwrite by typing the file's name.
 * @param options.why the error's reason, if the caller can describe the mismatch more precisely.
 * @param options.mayAsk false if a prompt would consume the command's input.
 * @param options.force as for `writeOutput`. Otherwise hard links are refused before any work.
 * @throws CONFLICT or BAD_USAGE.
 */
export async function requireSafeOverwrite(
  context: Context,
  path: string,
  isOfKind: (found: ExistingFile) => boolean,
  {
    why = 'the file contains a different kind of data than this command writes',
    mayAsk = true,
    force = false,
  } = {},
): Promise<void> {
  const found = await inspect(path);
  if (found !== undefined && !force) requireNoHardLinks(path, found);
  if (found === undefined || found.size === 0) return;
  if (isOfKind(found))
    return context.inform(`${visible(path)} already exists and will be overwritten`);
  if (!mayAsk || !context.interactive || context.json) {
    throw new BzzzError('CONFLICT', `${path} already exists`, {
      why,
      hint: 'specify another file with --out, or move the existing file away first',
    });
  }
  await requireName(context, undefined, overwritePrompt(path, found));
}

export interface OutputOptions
  extends Pick<FileOptions, 'mode' | 'umask' | 'secret' | 'create' | 'force' | 'inTree'> {
  /** The hint for an error. */
  readonly hint?: string;
}

/**
 * Creates or replaces a file. See `src/system/user-file.ts` for the guarantees.
 * @throws DISK_FAILED; CONFLICT if `create` is set and the file exists; BAD_USAGE for the path `-`;
 * any error of `content`.
 */
export async function writeOutput(
  context: Context,
  path: string,
  content: Content,
  options: OutputOptions = {},
): Promise<void> {
  // Commands that can write to standard output do not get here with `-`.
  if (path === '-') throw notToStdout('this command', 'it supports only named files');
  await replaceFile(path, content, fileOptions(context, path, options)).catch(
    failure(path, options),
  );
}

/**
 * Read-modify-write. Waits for the file's lock, and holds it until `edit` returns. `edit` gets the
 * content, or undefined if there is no file, and calls `write` at most once. `fileBytes` encodes
 * text the way it was saved.
 * @throws DISK_FAILED; CONFLICT from `write` if a program that ignores the lock has changed the
 * file; any error of `edit`.
 */
export async function updateOutput<T>(
  context: Context,
  path: string,
  options: OutputOptions,
  edit: (before: Uint8Array | undefined, write: (bytes: Uint8Array) => Promise<void>) => Promise<T>,
): Promise<T> {
  const fail = failure(path, options);
  await using file = await UserFile.lock(path, {
    ...fileOptions(context, path, options),
    onUnlocked: () =>
      context.io.err.write(
        warningLines([`cannot lock ${path}, so do not run several commands on it at once`]),
      ),
  }).catch(fail);
  return await edit(await file.read().catch(fail), (bytes) => file.write(bytes).catch(fail));
}

/** Any user who can read a file can lock it, so the wait must end even without `--timeout`. */
const LOCK_WAIT_MS = 600_000;

/** Ends the wait for a lock on Ctrl-C or after the timeout. */
function lockSignal({ signal, timeoutMs = LOCK_WAIT_MS }: Context, path: string): AbortSignal {
  const late = new AbortController();
  const error = new BzzzError('TIMEOUT', `timed out waiting for the lock on ${path}`, {
    why: 'another process has locked the file',
    hint: 'find the process with `lslocks`, or increase --timeout',
  });
  idleClock.after(timeoutMs, () => late.abort(error));
  return AbortSignal.any([signal, late.signal]);
}

export const fileOptions = (
  context: Context,
  path: string,
  options: OutputOptions,
): FileOptions => ({
  ...options,
  signal: lockSignal(context, path),
  onWait: () => context.inform(`waiting for another process to release ${visible(path)}...`),
  onExit(cleanUp) {
    // The first Ctrl-C aborts the command, which may have a request to cancel before it exits.
    let interrupts = 0;
    const cancel = beforeFatalSignal(cleanUp, (name) => name === 'SIGINT' && ++interrupts === 1);
    process.once('exit', cleanUp);
    return () => {
      cancel();
      process.off('exit', cleanUp);
    };
  },
});

/** Returns a handler that rethrows a file system error as DISK_FAILED. */
export const failure =
  (path: string, { hint = 'check the path, or specify another file with --out' }: OutputOptions) =>
  (cause: unknown): never => {
    if (cause instanceof BzzzError || !/^E[A-Z]+$/.test(systemCode(cause))) throw cause;
    if (systemCode(cause) === 'EEXIST') {
      throw new BzzzError('CONFLICT', `${path} already exists`, {
        why: 'bzzz does not overwrite existing files',
        hint: 'specify a different file name',
      });
    }
    // The system's message would name the temporary file.
    const isMissing = systemCode(cause) === 'ENOENT';
    const why = isMissing ? { why: `the directory ${dirname(path)} does not exist` } : {};
    throw new BzzzError('DISK_FAILED', `cannot write ${path}`, { cause, hint, ...why });
  };
