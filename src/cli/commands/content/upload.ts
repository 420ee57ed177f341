/**
 * Prepares the content that `put` sends, in bounded memory. A regular file is read while it is sent.
 * Any other input is read to its end first, because the daemon disconnects a client that pauses,
 * and a request may have to be repeated. Encryption comes before that buffer, so the plaintext of
 * encrypted content is never written to disk.
 * @module
 */
import { randomUUID } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { SpoolFile } from '../../../dht/blocks/spool.ts';
import { spoolFiles } from '../../../storage/spool-file.ts';
import type { Io } from '../../terminal/context.ts';
import { limited, withFile } from '../../terminal/input.ts';
import type { Upload } from '../../terminal/routes.ts';
import { type OpenFile, stableParts, stableStdin } from '../../terminal/stable-file.ts';

/** How input becomes stored content. */
export interface Encoding {
  readonly encode: (input: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
  readonly encodedBytes: (inputBytes: number) => number;
  /** The largest input whose encoding is within the size limit for content. */
  readonly maxBytes: number;
  readonly tooLarge: (what: string) => BzzzError;
}

/** Follows symbolic links. A path that cannot be inspected fails later, when it is opened. */
export const isLocalDirectory = (path: string): Promise<boolean> =>
  stat(path).then(
    (info) => info.isDirectory(),
    () => false,
  );

type Use<T> = (upload: Upload) => Promise<T>;

/** Files up to this size are buffered too, because those in /proc and /sys report false sizes. */
const PART_BYTES = 1_048_576;

/**
 * Calls `use` with the content of a file, or of stdin if `path` is undefined.
 * @param onRead receives the number of bytes that have been buffered.
 * @throws TOO_LARGE, before reading if the size is known; NOT_FOUND; DISK_FAILED, also if the file
 * changes.
 */
export async function withUpload<T>(
  path: string | undefined,
  io: Pick<Io, 'stdin'>,
  { encode, encodedBytes, maxBytes, tooLarge }: Encoding,
  onRead: (bytes: number) => void,
  use: Use<T>,
): Promise<T> {
  const name = path ?? 'stdin';
  const fromFile = (file: OpenFile, start: number): Promise<T> => {
    const size = file.info.size - start;
    return use({
      size: encodedBytes(size),
      read: () => encode(stableParts(file, { start, size })),
    });
  };
  const fromStream = (stream: AsyncIterable<Uint8Array>): Promise<T> =>
    withBuffered(encode(limited(stream, maxBytes, () => tooLarge(name))), use, { onRead });
  if (path !== undefined) {
    return withFile(path, maxBytes, tooLarge, (file) =>
      file.info.size > PART_BYTES ? fromFile(file, 0) : fromStream(stableParts(file)),
    );
  }
  const rest = await unreadPart(io.stdin);
  if (rest === undefined || rest.size <= PART_BYTES) return fromStream(stableStdin(io.stdin));
  if (rest.size > maxBytes) throw tooLarge(name);
  return fromFile({ name, fd: rest.fd, info: rest.info }, rest.start);
}

/** Returns undefined unless stdin is a regular file whose offset is known. */
async function unreadPart(stdin: Io['stdin']) {
  if (!('fd' in stdin && typeof stdin.fd === 'number')) return undefined;
  const { fd } = stdin;
  const info = fstatSync(fd);
  if (!info.isFile()) return undefined;
  // Node has no lseek. Without /proc, the file is read like a pipe.
  const text = await readFile(`/proc/self/fdinfo/${fd}`, 'utf8').catch(() => '');
  const start = Number(/^pos:\s*(\d+)/.exec(text)?.[1]);
  return Number.isNaN(start) ? undefined : { fd, info, start, size: info.size - start };
}

interface BufferOptions {
  readonly onRead?: (bytes: number) => void;
  /** The rest goes to an anonymous temporary file. @default 64 MiB */
  readonly memoryBytes?: number;
}

/**
 * Reads a stream to its end, and calls `use` with its content.
 * @param parts may reuse their buffer.
 * @throws DISK_FAILED; any error of `parts`.
 */
export async function withBuffered<T>(
  parts: AsyncIterable<Uint8Array>,
  use: Use<T>,
  { onRead, memoryBytes = LIMITS.smallChunksBytes }: BufferOptions = {},
): Promise<T> {
  const head: Uint8Array[] = [];
  let file: SpoolFile | undefined;
  let [size, fileBytes] = [0, 0];
  async function* readBack(): AsyncGenerator<Uint8Array> {
    yield* head;
    if (file === undefined) return;
    const buffer = new Uint8Array(PART_BYTES);
    for (let at = 0; at < fileBytes; at += PART_BYTES) {
      yield file.read(at, Math.min(PART_BYTES, fileBytes - at), buffer);
    }
  }
  try {
    for await (const part of parts) {
      size += part.length;
      onRead?.(size);
      if (size <= memoryBytes) {
        head.push(Buffer.from(part));
        continue;
      }
      file ??= await spoolFiles(join(tmpdir(), `bzzz-put-${randomUUID()}`))().catch(cannotBuffer);
      await file.write(part, fileBytes).catch(cannotBuffer);
      fileBytes += part.length;
    }
    return await use({ size, read: readBack });
  } finally {
    await file?.close();
  }
}

function cannotBuffer(cause: unknown): never {
  throw new BzzzError('DISK_FAILED', `cannot buffer the content in ${tmpdir()}`, {
    why: errorText(cause),
    hint: 'set TMPDIR to a directory with enough free space, or use --file with a regular file',
  });
}
