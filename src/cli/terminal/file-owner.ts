/**
 * Explains why another user's file cannot be opened. The usual cause is that `sudo bzzz` wrote it.
 * @module
 */
import { readFile, stat } from 'node:fs/promises';
import { type BzzzError, systemCode } from '../../base/errors.ts';

async function userName(uid: number): Promise<string> {
  // Without this file, as with a directory service, the user ID must do.
  const users = await readFile('/etc/passwd', 'utf8').catch(() => '');
  return new RegExp(`^([^:\\n]+):[^:\\n]*:${uid}:`, 'm').exec(users)?.[1] ?? `user ${uid}`;
}

/** Returns undefined unless the error is about opening a private file of another user. */
export async function foreignFileAdvice(
  { code, cause }: BzzzError,
  self = process.geteuid?.(),
): Promise<{ readonly why: string; readonly hint: string } | undefined> {
  if (code !== 'DISK_FAILED' || systemCode(cause) !== 'EACCES') return undefined;
  const { path = '' } = cause as NodeJS.ErrnoException;
  // If the directory is inaccessible, the original error is accurate.
  const info = await stat(path).catch(() => undefined);
  if (!info?.isFile() || info.uid === self || (info.mode & 0o004) !== 0) return undefined;
  const owner = await userName(info.uid);
  return {
    why: `permission denied: the file belongs to ${owner}, and has mode ${(info.mode & 0o777).toString(8)}`,
    hint: `run the command as ${owner}, or use a copy that belongs to you`,
  };
}
