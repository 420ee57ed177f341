/**
 * Reads a user's file, and fails if it changes meanwhile, because the result would be a mixture that
 * never existed on disk. Like tar, it compares the size and modification time of the open file. A
 * file that is renamed, deleted or replaced by `mv` keeps its content, and is read to its end.
 * @module
 */
import { fstatSync, read, type Stats } from 'node:fs';
import { promisify } from 'node:util';
import { BzzzError } from '../../base/errors.ts';

export interface OpenFile {
  /** Names the file in errors. */
  readonly name: string;
  readonly fd: number;
  /** The file's state before the first read. */
  readonly info: Stats;
}

const PART_BYTES = 262_144;
const readInto = promisify(read);

/** @throws DISK_FAILED. */
function checkUnchanged({ name, fd, info }: OpenFile): void {
  if (!info.isFile()) return;
  const { size, mtimeMs } = fstatSync(fd);
  // The files in /proc always have size 0, and their times mean nothing.
  if (size === info.size && (size === 0 || mtimeMs === info.mtimeMs)) return;
  throw changed(name, size < info.size ? 'was truncated' : 'changed');
}

const changed = (name: string, how: string): BzzzError =>
  new BzzzError('DISK_FAILED', `${name} ${how} while it was being read`, {
    why: 'the data that was read may mix old and new content',
    hint: 'try again when no program is writing the file, or use a copy of it',
  });

/**
 * Yields the content of a file, pipe or device. Each part is checked before it is yielded, so a
 * consumer that knows the size never receives all the bytes of a file that has changed.
 *
 * All parts share one buffer. A consumer must copy any part that it keeps.
 * @param range makes the read repeatable. Without it, the read goes from the file's offset to its end.
 * @throws DISK_FAILED.
 */
export async function* stableParts(
  file: OpenFile,
  range?: { readonly start: number; readonly size: number },
): AsyncGenerator<Uint8Array> {
  const { name, fd } = file;
  const { start, size = Number.POSITIVE_INFINITY } = range ?? {};
  const buffer = Buffer.allocUnsafe(PART_BYTES);
  for (let at = 0; at < size;) {
    const [length, position] = [
      Math.min(PART_BYTES, size - at),
      start === undefined ? null : start + at,
    ];
    const { bytesRead } = await readInto(fd, buffer, 0, length, position).catch((cause) => {
      throw new BzzzError('DISK_FAILED', `cannot read ${name}`, { cause });
    });
    checkUnchanged(file);
    if (bytesRead === 0 && range !== undefined) throw changed(name, 'was truncated');
    if (bytesRead === 0) return;
    at += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** Like {@link stableParts}, for standard input, which may be redirected from a file. */
export async function* stableStdin(
  stdin: AsyncIterable<string | Buffer>,
): AsyncGenerator<Uint8Array> {
  const fd = 'fd' in stdin && typeof stdin.fd === 'number' ? stdin.fd : undefined;
  const file = fd === undefined ? undefined : { name: 'stdin', fd, info: fstatSync(fd) };
  for await (const part of stdin) {
    if (file !== undefined) checkUnchanged(file);
    yield typeof part === 'string' ? Buffer.from(part) : part;
  }
  if (file !== undefined) checkUnchanged(file);
}
