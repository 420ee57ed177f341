/**
 * Tracks the pipes that have supplied a secret, because a pipe can be read only once.
 * @module
 */
import { BzzzError } from './errors.ts';

export type Stream = AsyncIterable<string | Uint8Array>;

const STDIN = ['-', '/dev/stdin', '/dev/fd/0', '/proc/self/fd/0'];

/** The pipes that have been read. `bytes` is set if the secret is read again. */
const pipes = new Map<string | Stream, { what: string; bytes: Promise<Uint8Array> | undefined }>();

export const wasRead = (path: string): boolean => pipes.has(path);

export const isStdin = (path: string | undefined): boolean => STDIN.includes(path ?? '');

/** Names a path in messages. */
export const sourceName = (path: string): string => (path === '-' ? 'standard input' : path);

/**
 * For a path that a command reads as data.
 * @throws BAD_USAGE if it is a pipe that has already supplied a secret, and would look empty.
 */
export function checkUnread(path: string): void {
  const used = pipes.get(isStdin(path) ? process.stdin : path);
  if (used !== undefined) throw alreadyRead(path, used.what);
}

export const alreadyRead = (path: string, what: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${sourceName(path)} cannot be both the ${what} and another input`, {
    why: 'a pipe can be read only once',
    hint: 'specify one of them as a file, or with process substitution: <(COMMAND)',
  });

export async function readOnce(
  pipe: string | Stream,
  path: string,
  { what, isReread = false }: { readonly what: string; readonly isReread?: boolean },
  read: () => Promise<Uint8Array>,
): Promise<Uint8Array> {
  const used = pipes.get(pipe);
  if (used !== undefined) {
    if (used.what !== what || used.bytes === undefined) throw alreadyRead(path, used.what);
    return (await used.bytes).slice();
  }
  const bytes = read();
  pipes.set(pipe, { what, bytes: isReread ? bytes : undefined });
  return isReread ? (await bytes).slice() : bytes;
}
