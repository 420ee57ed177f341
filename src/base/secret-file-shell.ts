/**
 * The reader of secrets: tokens, passphrases, private keys and invitations. A secret comes from a
 * file, a named pipe, an inherited descriptor such as `<(COMMAND)`, or standard input (`-`).
 * Symbolic links are followed, because Kubernetes and certbot use them. Callers decode text with
 * `fileText`.
 * @module
 */

import { closeSync, constants, createReadStream, fstatSync, open, type Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Socket } from 'node:net';
import { addAbortSignal, Readable } from 'node:stream';
import { promisify } from 'node:util';
import { BzzzError, type ErrorCode, systemCode } from './errors.ts';
import { alreadyRead, isStdin, readOnce, type Stream, sourceName, wasRead } from './pipes-shell.ts';
import { limitText } from './size-text.ts';

export interface SecretOptions {
  /** Names the secret in messages, as in `token file`. */
  readonly what: string;
  readonly maxBytes: number;
  /** What to do if the path is wrong. */
  readonly hint: string;
  /** Checks the owner and mode of a regular file. A named pipe gets only {@link checkOwner}. */
  readonly check?: (path: string, info: Stats, hint: string) => void;
  /** Replaces the default error codes: DISK_FAILED, and TOO_LARGE for `large`. */
  readonly codes?: Readonly<Partial<Record<'directory' | 'large' | 'unreadable', ErrorCode>>>;
  /** Keeps a pipe's content in memory for later calls, because a pipe can be read only once. */
  readonly isReread?: boolean;
  /** @default process.stdin */
  readonly stdin?: Stream;
  /** Ends the wait for a pipe's writer. */
  readonly signal?: AbortSignal;
}

const DESCRIPTOR = /^\/(?:dev|proc\/self)\/fd\/(\d+)$/;

/**
 * @returns the bytes, which the caller wipes, or undefined if the file does not exist.
 * @throws BAD_USAGE if a pipe is also another input; DISK_FAILED, TOO_LARGE; the errors of `check`.
 */
export async function readSecret(
  path: string,
  options: SecretOptions,
): Promise<Uint8Array | undefined> {
  try {
    return await (isStdin(path) ? readStdin(path, options) : readPath(path, options));
  } catch (cause) {
    if (cause instanceof BzzzError) throw cause;
    if (systemCode(cause) === 'ENOENT') return undefined;
    const { what, hint, codes } = options;
    const message = `cannot read ${what} ${sourceName(path)}`;
    throw new BzzzError(codes?.unreadable ?? 'DISK_FAILED', message, { hint, cause });
  }
}

/**
 * Accepts a file of this user with mode 0600 or stricter, or of root with mode 0640 or stricter,
 * which is how systemd and Kubernetes pass secrets to a service.
 * @throws LOOSE_PERMISSIONS.
 */
export function checkPrivate(path: string, info: Stats, hint: string): void {
  checkOwner(path, info, hint);
  const isRoots = info.uid === 0;
  if ((info.mode & (isRoots ? 0o037 : 0o077)) === 0) return;
  // A pod cannot change the mode of a mounted secret, which always belongs to root.
  const remedy = isRoots
    ? 'set its mode to 600 or 640, or for a Kubernetes secret set `defaultMode: 0440` and `fsGroup`'
    : 'set its mode to 600';
  throw new BzzzError('LOOSE_PERMISSIONS', `${path} is accessible by other users`, {
    why: `the file has mode ${(info.mode & 0o777).toString(8)}`,
    hint: `if only bzzz uses the file, ${remedy}; otherwise, ${hint}`,
  });
}

/** @throws LOOSE_PERMISSIONS unless this user or root owns the file. */
function checkOwner(path: string, info: Stats, hint: string): void {
  const uid = process.getuid?.() ?? info.uid;
  if (info.uid === uid || info.uid === 0) return;
  throw new BzzzError('LOOSE_PERMISSIONS', `${path} is owned by another user`, {
    why: `the file is owned by uid ${info.uid}, but this process runs as uid ${uid}`,
    hint: `change the owner to this user or root, or ${hint}`,
  });
}

function readStdin(path: string, options: SecretOptions): Promise<Uint8Array> {
  const { stdin = process.stdin, what, check, hint } = options;
  return readOnce(stdin, path, options, async () => {
    if (stdin instanceof Readable && stdin.readableDidRead) throw alreadyRead(path, what);
    const info = stdin === process.stdin ? fstatSync(0) : undefined;
    if (info?.isFile()) check?.(sourceName(path), info, hint);
    const bytes = await collect(stdin, path, options);
    // A command that reads its data next must fail, instead of signing or storing empty input.
    stdin[Symbol.asyncIterator] = () => {
      throw alreadyRead(path, what);
    };
    return bytes;
  });
}

async function readPath(path: string, options: SecretOptions): Promise<Uint8Array> {
  const { check, codes, hint } = options;
  const inherited = DESCRIPTOR.exec(path)?.[1];
  // Reading an inherited pipe has closed it, and its number may now belong to another file.
  const found = inherited !== undefined && wasRead(path) ? undefined : await stat(path);
  if (found?.isDirectory()) {
    throw new BzzzError(codes?.directory ?? 'DISK_FAILED', `${path} is a directory`, { hint });
  }
  if (found === undefined || found.isFIFO() || found.isSocket()) {
    return readOnce(path, path, options, async () => {
      // Opening an inherited pipe again would fail after `sudo -u`. Unlike a blocking read, a
      // socket lets the process exit while it waits for the writer.
      const flags = constants.O_RDONLY | constants.O_NONBLOCK;
      const fd =
        inherited === undefined
          ? await openChecked(path, flags, (info) => check && checkOwner(path, info, hint))
          : Number(inherited);
      return collect(new Socket({ fd, writable: false }), path, options);
    });
  }
  const fd = await openChecked(path, constants.O_RDONLY, (info) => {
    if (!info.isCharacterDevice()) check?.(path, info, hint);
  });
  return collect(createReadStream(path, { fd }), path, options);
}

/** Checks the open file, because the path may name another one by now. */
async function openChecked(
  path: string,
  flags: number,
  check: (info: Stats) => void,
): Promise<number> {
  const fd = await promisify(open)(path, flags);
  try {
    check(fstatSync(fd));
    return fd;
  } catch (thrown) {
    closeSync(fd);
    throw thrown;
  }
}

async function collect(stream: Stream, path: string, options: SecretOptions): Promise<Uint8Array> {
  const { what, maxBytes, hint, codes, signal } = options;
  if (signal !== undefined && stream instanceof Readable) addAbortSignal(signal, stream);
  const article = /^[aeiou]/.test(what) ? 'an' : 'a';
  const all = new Uint8Array(maxBytes);
  let length = 0;
  try {
    for await (const chunk of stream) {
      const part = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      if (length + part.length > maxBytes) {
        throw new BzzzError(
          codes?.large ?? 'TOO_LARGE',
          `${sourceName(path)} is too large to be ${article} ${what}`,
          {
            why: `the limit is ${limitText(maxBytes)}`,
            hint,
          },
        );
      }
      all.set(part, length);
      length += part.length;
      part.fill(0);
    }
    return all.slice(0, length);
  } finally {
    all.fill(0);
  }
}
