/**
 * Writes the result of an offline command. A file has mode 0600, and gets its name only when it is
 * complete, so a failure leaves an existing file as it was.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync, type Stats } from 'node:fs';
import { access, constants, open, realpath, rename, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Writable } from 'node:stream';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { backupVersion } from '../../node/backup/file-io.ts';
import type { Context } from '../terminal/context.ts';
import { beforeFatalSignal } from '../terminal/fatal-signals.ts';
import { isSnapshotFile, type SourceOptions } from './sources.ts';

type Parts = AsyncIterable<Uint8Array> | readonly Uint8Array[];

export interface Output {
  /** Undefined for standard output. */
  readonly path: string | undefined;
  /** False for standard output, pipes and devices, where written bytes cannot be taken back. */
  readonly isAtomic: boolean;
  /** @throws DISK_FAILED, or any error of `parts`. */
  write(parts: Parts): Promise<void>;
}

const OTHER_FILE = 'specify another file with --out';

/** Returns undefined if the path cannot be inspected. Opening it later reports the reason. */
export const tryStat = (path: string): Promise<Stats | undefined> =>
  stat(path).catch(() => undefined);

/**
 * Checks the destination before any work is done.
 * @throws BAD_USAGE for a directory; CONFLICT for an input, backup or snapshot; DISK_FAILED.
 */
export async function prepareOutput(
  context: Context,
  path: string | undefined,
  { file, passphraseFile = [], identity = [] }: SourceOptions & { readonly file?: string },
): Promise<Output> {
  if (path === undefined || path === '-' || path === '/dev/stdout') {
    return { path: undefined, isAtomic: false, write: (parts) => writeStdout(context, parts) };
  }
  const fail = (cause: unknown): never => {
    if (cause instanceof BzzzError) throw cause;
    const isMissing = systemCode(cause) === 'ENOENT';
    const why = isMissing ? { why: `the directory ${dirname(path)} does not exist` } : {};
    throw new BzzzError('DISK_FAILED', `cannot write ${path}`, { cause, hint: OTHER_FILE, ...why });
  };
  const found = await tryStat(path);
  if (found?.isDirectory() || path === '' || path.endsWith('/')) {
    throw new BzzzError('BAD_USAGE', `--out "${path}" is not a file name`, { hint: OTHER_FILE });
  }
  if (found?.isFile() === false) {
    return { path, isAtomic: false, write: (parts) => writeFile(path, parts).catch(fail) };
  }
  if (found !== undefined) {
    const inputs = [...(file === undefined ? [] : [file]), ...passphraseFile, ...identity];
    await checkReplaceable(path, found, inputs).catch(fail);
  }
  const target = found === undefined ? path : await realpath(path).catch(fail);
  await access(dirname(target), constants.W_OK).catch(fail);
  return {
    path,
    isAtomic: true,
    write: (parts) => replaceFile(target, parts, context.signal).catch(fail),
  };
}

async function checkReplaceable(
  path: string,
  { dev, ino }: Stats,
  inputs: readonly string[],
): Promise<void> {
  const refuse = (why: string): BzzzError =>
    new BzzzError('CONFLICT', `refusing to overwrite ${path}`, { why, hint: OTHER_FILE });
  if (typeof (await backupVersion(path)) === 'number') throw refuse('the file is a backup');
  if (await isSnapshotFile(path)) throw refuse('the file is a snapshot');
  for (const input of inputs) {
    const other = await tryStat(input);
    if (other?.dev === dev && other.ino === ino) throw refuse('the command reads this file');
  }
  await access(path, constants.W_OK);
}

async function replaceFile(path: string, parts: Parts, signal: AbortSignal): Promise<void> {
  const temporary = join(dirname(path), `bzzz-${randomBytes(6).toString('hex')}.part`);
  const remove = (): void => rmSync(temporary, { force: true });
  const release = beforeFatalSignal(remove, () => false);
  try {
    signal.throwIfAborted();
    {
      await using file = await open(temporary, 'wx', 0o600);
      await writeFile(file, parts);
      await file.sync();
    }
    await rename(temporary, path);
  } finally {
    release();
    remove();
  }
}

async function writeStdout({ io: { out }, signal }: Context, parts: Parts): Promise<void> {
  for await (const part of parts) {
    signal.throwIfAborted();
    if (out.write(part) === false && out instanceof Writable) await once(out, 'drain');
  }
}
