/**
 * Translates system error codes, such as `ENOSPC`, into explanations and hints for operators.
 * @module
 */

const EXPLANATIONS: Readonly<Record<string, string>> = {
  EACCES: 'the user who runs bzzz has no permission',
  EADDRINUSE: 'another program uses this port',
  EADDRNOTAVAIL: 'this host does not have the address',
  EAI_AGAIN: 'the name server does not answer',
  ECONNREFUSED: 'nothing listens there',
  ECONNRESET: 'the other side closed the connection',
  EDQUOT: 'the disk quota of this user is used up',
  EEXIST: 'it exists already',
  EFBIG: 'the file would be larger than the file system allows',
  EHOSTUNREACH: 'no way leads to that host',
  EIO: 'the disk reports a read or write error',
  EISDIR: 'it is a directory',
  ELOOP: 'its symbolic links lead in a circle',
  EMFILE: 'bzzz has as many files open as it may',
  ENAMETOOLONG: 'the name is too long',
  ENETUNREACH: 'no way leads to that network',
  ENFILE: 'the system has as many files open as it can',
  ENOENT: 'it does not exist',
  ENOSPC: 'the disk is full',
  ENOTDIR: 'a part of the path is not a directory',
  ENOTFOUND: 'the name server does not know the name',
  EPERM: 'the system does not permit it to the user who runs bzzz',
  EPIPE: 'the other side closed the connection',
  EROFS: 'the disk is mounted read-only',
  ETIMEDOUT: 'no answer came',
};

/** Hints for file system errors that apply to any path. */
const ADVICE: Readonly<Record<string, string>> = {
  EACCES: 'run it as a user who may do that, or name another path',
  EDQUOT: 'make room, or name another path',
  EIO: 'save what is on that disk, and replace it',
  EISDIR: 'name a file',
  ENOENT: 'check the path',
  ENOSPC: 'make room there, or name another path',
  ENOTDIR: 'check the path',
  EPERM: 'run it as a user who may do that, or name another path',
  EROFS: 'mount it for writing, or name another path',
};

interface SystemError {
  readonly code: string;
  readonly path?: unknown;
  readonly address?: unknown;
  readonly port?: unknown;
}

const isKnown = (thrown: unknown): thrown is SystemError =>
  thrown instanceof Error &&
  'code' in thrown &&
  typeof thrown.code === 'string' &&
  Object.hasOwn(EXPLANATIONS, thrown.code);

/**
 * Explains a system error, as in `/srv/x: the disk is full`. Returns undefined for unknown errors.
 * @param context text that the caller shows next to the explanation. If it already contains the
 * error's path or address, the explanation omits that.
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
