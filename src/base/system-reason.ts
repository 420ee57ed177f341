/**
 * Translates system error codes, such as `ENOSPC`, into explanations and hints for operators.
 * @module
 */
import { isError } from './is-error.ts';

const EXPLANATIONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EADDRINUSE: 'address already in use',
  EADDRNOTAVAIL: 'address not available on this host',
  EAI_AGAIN: 'DNS server not responding',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset by the remote side',
  EDQUOT: 'disk quota exceeded',
  EEXIST: 'file already exists',
  EFBIG: 'file too large for the file system',
  EHOSTUNREACH: 'no route to host',
  EIO: 'disk I/O error',
  EISDIR: 'is a directory',
  ELOOP: 'too many levels of symbolic links',
  EMFILE: 'too many open files',
  ENAMETOOLONG: 'file name too long',
  ENETUNREACH: 'network is unreachable',
  ENFILE: 'too many open files in the system',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
  ENOTDIR: 'not a directory',
  ENOTFOUND: 'host name not found',
  EPERM: 'operation not permitted',
  EPIPE: 'connection closed by the remote side',
  EROFS: 'read-only file system',
  ETIMEDOUT: 'connection timed out',
};

/** Hints for file system errors that apply to any path. */
const ADVICE: Readonly<Record<string, string>> = {
  EACCES: 'run the command as a user with the required permissions, or specify a different path',
  EDQUOT: 'free up disk space, or specify a different path',
  EIO: 'back up the data and replace the disk',
  EISDIR: 'specify a file',
  ENOENT: 'check the path',
  ENOSPC: 'free up disk space, or specify a different path',
  ENOTDIR: 'check the path',
  EPERM: 'run the command as a user with the required permissions, or specify a different path',
  EROFS: 'remount the file system read-write, or specify a different path',
};

interface SystemError {
  readonly code: string;
  readonly path?: unknown;
  readonly address?: unknown;
  readonly port?: unknown;
}

const isKnown = (thrown: unknown): thrown is SystemError =>
  isError(thrown) &&
  'code' in thrown &&
  typeof thrown.code === 'string' &&
  Object.hasOwn(EXPLANATIONS, thrown.code);

/**
 * Explains a system error, as in `/srv/x: permission denied`. Returns undefined for unknown errors.
 * @param context text that the caller shows next to the explanation. A path or address that appears
 * in `context` is not repeated.
 */
export function systemReason(thrown: unknown, context = ''): string | undefined {
  if (!isKnown(thrown)) return undefined;
  const { code, path, address, port } = thrown;
  const explanation = EXPLANATIONS[code] ?? code;
  const location = address === undefined ? path : [address, port].filter(Boolean).join(' port ');
  const addsLocation =
    typeof location === 'string' && location !== '' && !context.includes(location);
  return addsLocation ? `${location}: ${explanation}` : explanation;
}

export const systemAdvice = (thrown: unknown): string | undefined =>
  isKnown(thrown) ? ADVICE[thrown.code] : undefined;

/** Whether an operation failed because the process or the system has too many open files. */
export const isOutOfDescriptors = (thrown: unknown): boolean =>
  isKnown(thrown) && (thrown.code === 'EMFILE' || thrown.code === 'ENFILE');
