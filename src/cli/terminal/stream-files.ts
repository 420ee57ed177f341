/**
 * The input and output of commands that stream data of any size between files and pipes. An output
 * file is replaced only when the result is complete, so a failure leaves it as it was.
 * @module
 */

import type { Stats } from 'node:fs';
import { access, constants, open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { checkUnread, isStdin } from '../../base/pipes-shell.ts';
import { systemAdvice } from '../../base/system-reason.ts';
import { isWrittenDirectly, replaceFile } from '../../system/user-file.ts';
import { withByteProgress } from './byte-progress.ts';
import type { Context } from './context.ts';
import { beforeFatalSignal } from './fatal-signals.ts';
import { failure, fileOptions } from './output-file.ts';
import { stableParts, stableStdin } from './stable-file.ts';
import { type Parts, statStream, writeStdout } from './standard-streams.ts';
import { SLOW_MS } from './while-waiting.ts';

export interface Output {
  /** Undefined for standard output. */
  readonly path: string | undefined;
  /** False for standard output, pipes and devices, where written bytes cannot be taken back. */
  readonly isAtomic: boolean;
  readonly isTerminal: boolean;
  /**
   * Keeps no part, so the producer may reuse its buffer.
   * @returns the number of bytes.
   * @throws DISK_FAILED, or any error of `parts`.
   */
  write(parts: Parts): Promise<number>;
}

const OTHER_FILE = 'specify another file with --out';

/** Returns undefined if the path cannot be inspected. Opening it later reports the reason. */
export const tryStat = (path: string): Promise<Stats | undefined> =>
  stat(path).catch(() => undefined);

/** Names an input in messages. */
export const inputName = (path: string): string => (isStdin(path) ? 'stdin' : path);

/**
 * Reads a file, or stdin if `path` is `-`. A part is valid only until the next one is requested.
 * @throws NOT_FOUND; DISK_FAILED, also if the file changes; BAD_USAGE if stdin has already
 * supplied a secret.
 */
export async function* readParts(context: Context, path: string): AsyncGenerator<Uint8Array> {
  checkUnread(path);
  const name = inputName(path);
  const info = isStdin(path) ? statStream(context.io.stdin) : await tryStat(path);
  // Node would read a directory on stdin as an empty file.
  if (info?.isDirectory()) {
    throw new BzzzError('BAD_USAGE', `${name} is a directory`, {
      hint: 'specify a file; to encrypt a directory, pipe it through `tar -c DIRECTORY`',
    });
  }
  try {
    if (isStdin(path)) {
      const { stdin } = context.io;
      if (stdin.isTTY) context.inform('reading stdin; press Ctrl-D to end');
      return yield* stableStdin(stdin);
    }
    await using file = await open(path, 'r');
    yield* stableParts({ name, fd: file.fd, info: await file.stat() });
  } catch (cause) {
    if (cause instanceof BzzzError) throw cause;
    const code = systemCode(cause) === 'ENOENT' ? 'NOT_FOUND' : 'DISK_FAILED';
    throw new BzzzError(code, `cannot read ${name}`, {
      cause,
      hint: systemAdvice(cause) ?? 'check the path',
    });
  }
}

export const refuseOverwrite = (path: string, why: string): BzzzError =>
  new BzzzError('CONFLICT', `refusing to overwrite ${path}`, { why, hint: OTHER_FILE });

/**
 * Checks the destination before any work is done.
 * @throws BAD_USAGE for a directory; DISK_FAILED.
 */
export async function prepareOutput(
  context: Context,
  path: string | undefined,
  { secret }: { readonly secret: boolean },
): Promise<Output> {
  const { out } = context.io;
  if (path === undefined || path === '-' || path === '/dev/stdout') {
    const isTerminal = out.isTTY === true;
    const write = measured(context, !isTerminal, (parts) => writeStdout(context, parts));
    return { path: undefined, isAtomic: false, isTerminal, write };
  }
  const fail = failure(path, { hint: OTHER_FILE });
  const found = await tryStat(path);
  if (found?.isDirectory() || path.endsWith('/')) {
    throw new BzzzError('BAD_USAGE', `--out "${path}" is not a file name`, { hint: OTHER_FILE });
  }
  const isAtomic = !(await isWrittenDirectly(path).catch(fail));
  if (isAtomic) await access(found ? path : dirname(path), constants.W_OK).catch(fail);
  const write = measured(context, isAtomic, (parts) =>
    replaceFile(path, parts, {
      ...fileOptions(context, path, { secret, umask: true }),
      onExit: (cleanUp) => beforeFatalSignal(cleanUp, () => false),
    }).catch(fail),
  );
  return { path, isAtomic, isTerminal: path === '/dev/tty', write };
}

/** Counts the bytes that `write` consumes, and shows the count if it takes long. */
const measured =
  ({ showsProgress, io }: Context, mayShow: boolean, write: (parts: Parts) => Promise<void>) =>
  (parts: Parts): Promise<number> =>
    withByteProgress(
      { showsProgress: showsProgress && mayShow, io },
      'written',
      async (show) => {
        let bytes = 0;
        async function* counting(): AsyncGenerator<Uint8Array> {
          for await (const part of parts) {
            yield part;
            bytes += part.length;
            show(bytes);
          }
        }
        await write(counting());
        return bytes;
      },
      SLOW_MS,
    );
