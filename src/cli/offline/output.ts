/**
 * Writes the result of an offline command. A file is written as a secret, and only when the result is
 * complete, so a failure leaves an existing file as it was.
 * @module
 */

import { once } from 'node:events';
import type { Stats } from 'node:fs';
import { access, constants, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Writable } from 'node:stream';
import { BzzzError } from '../../base/errors.ts';
import { backupVersion } from '../../node/backup/file-io.ts';
import { isWrittenDirectly, replaceFile } from '../../system/user-file.ts';
import type { Context } from '../terminal/context.ts';
import { beforeFatalSignal } from '../terminal/fatal-signals.ts';
import { failure, fileOptions } from '../terminal/output-file.ts';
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
  const fail = failure(path, { hint: OTHER_FILE });
  const found = await tryStat(path);
  if (found?.isDirectory() || path === '' || path.endsWith('/')) {
    throw new BzzzError('BAD_USAGE', `--out "${path}" is not a file name`, { hint: OTHER_FILE });
  }
  const write = (parts: Parts): Promise<void> =>
    replaceFile(path, parts, {
      ...fileOptions(context, path, { secret: true, force: true }),
      onExit: (cleanUp) => beforeFatalSignal(cleanUp, () => false),
    }).catch(fail);
  if (await isWrittenDirectly(path).catch(fail)) return { path, isAtomic: false, write };
  if (found === undefined) await access(dirname(path), constants.W_OK).catch(fail);
  else {
    const inputs = [...(file === undefined ? [] : [file]), ...passphraseFile, ...identity];
    await checkReplaceable(path, found, inputs).catch(fail);
  }
  return { path, isAtomic: true, write };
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

async function writeStdout({ io: { out }, signal }: Context, parts: Parts): Promise<void> {
  for await (const part of parts) {
    signal.throwIfAborted();
    if (out.write(part) === false && out instanceof Writable) await once(out, 'drain');
  }
}
