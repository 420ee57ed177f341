/**
 * Keeps `--out` from destroying a file by mistake, such as the one that was to be signed.
 * @module
 */
import { access, constants, open, realpath, stat, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { PUBLIC_MODE, writeWhole } from '../../system/whole-file.ts';
import { answered, confirm, type Question } from './confirm.ts';
import type { Context } from './context.ts';
import { visible } from './text.ts';

/** So much of a file tells whether an earlier command wrote it. */
const HEAD_BYTES = 256;

export interface Found {
  readonly size: number;
  readonly head: Uint8Array;
}

/** @returns undefined for what cannot be lost: no file, an empty one, a pipe or a device. */
async function find(path: string): Promise<Found | undefined> {
  try {
    await using file = await open(path, 'r');
    const info = await file.stat();
    if (!info.isFile() || info.size === 0) return undefined;
    const { buffer, bytesRead } = await file.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return { size: info.size, head: buffer.subarray(0, bytesRead) };
  } catch {
    // Writing to it fails with the reason, or nobody could read it anyway.
    return undefined;
  }
}

const question = (path: string, { size }: Found): Question => ({
  text: `${visible(path)} is there already, with ${size} bytes of another kind.\n`,
  of: 'file',
  names: [basename(path), path],
});

/**
 * Asks, on a terminal, before a file is replaced that is not of the kind that the command writes.
 * @throws BAD_USAGE unless the user types the name of the file.
 */
export async function mayReplace(
  context: Context,
  path: string,
  isOfKind: (found: Found) => boolean,
): Promise<void> {
  const found = await find(path);
  if (found === undefined) return;
  if (isOfKind(found)) {
    context.chatter(`${visible(path)} is there already, and will be replaced`);
    return;
  }
  await confirm(context, undefined, async () => question(path, found));
}

/**
 * The same where no earlier version of a command wrote files: what is of another kind is replaced
 * only after a question, and never by a script.
 * @throws CONFLICT, BAD_USAGE.
 */
export async function mustBeOfKind(
  context: Context,
  path: string,
  isOfKind: (found: Found) => boolean,
): Promise<void> {
  const found = await find(path);
  if (found === undefined) return;
  if (isOfKind(found)) {
    if (!context.quiet)
      context.io.err.write(`${visible(path)} is there already, and will be replaced\n`);
    return;
  }
  if (!context.interactive || context.json) {
    throw new BzzzError('CONFLICT', `${path} exists`, {
      why: 'it is no file of the kind that would be written',
      hint: 'name another file with --out, or remove this one first',
    });
  }
  await answered(context, undefined, question(path, found));
}

/**
 * Writes a file in one step, so that nobody finds half of it. Keeps the mode of one that is there,
 * and of a symbolic link the target is replaced. A new file is world-readable whatever the umask,
 * because other users, such as a web server or apt, read it.
 * @param hint what to do if that fails. @throws DISK_FAILED.
 */
export async function writeInOneStep(path: string, bytes: Uint8Array, hint: string): Promise<void> {
  try {
    const found = await stat(path).catch((thrown: unknown) => {
      if (systemCode(thrown) !== 'ENOENT') throw thrown;
    });
    if (found === undefined) await writeWhole(path, bytes, PUBLIC_MODE);
    else if (found.isFile()) {
      await access(path, constants.W_OK);
      await writeWhole(await realpath(path), bytes, found.mode & 0o777);
    } else await writeFile(path, bytes);
  } catch (cause) {
    throw new BzzzError('DISK_FAILED', `cannot write ${path}`, { cause, hint });
  }
}
