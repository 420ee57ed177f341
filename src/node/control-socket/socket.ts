/**
 * Listens on the daemon's Unix sockets. A socket file left by a dead daemon is replaced, but that
 * of a running daemon never is. A socket is refused if unauthorized users can enter its directory.
 * @module
 */

import type { Stats } from 'node:fs';
import { chmod, lstat, unlink } from 'node:fs/promises';
import { connect, type Server } from 'node:net';
import { dirname, resolve } from 'node:path';
import { BzzzError, systemCode, toBzzzError } from '../../base/errors.ts';
import { makeDirs } from '../../base/make-dirs-shell.ts';
import { checkPrivateDir, exists } from '../../storage/datadir.ts';
import { LISTEN_BACKLOG } from '../../system/open-files.ts';
import { maxSocketPathBytes } from '../../system/platform.ts';

/**
 * Timeout for the test connection to an existing socket. On timeout, a daemon is assumed to be
 * listening there.
 */
const PROBE_MS = 1_000;

/** A socket's path, and who may connect to it. */
export interface SocketAddress {
  readonly path: string;
  readonly access: 'owner' | 'group';
  /** The option that chose the path, for hints. @default the daemon's setting for this access */
  readonly option?: string;
}

/** Directory mode, socket mode and setting name for each kind of socket. */
const ACCESS = {
  owner: { dir: '700', mode: 0o600, setting: 'BZZZ_CONTROL_SOCKET' },
  group: { dir: '750', mode: 0o660, setting: 'BZZZ_GROUP_SOCKET' },
} as const;

const optionOf = ({ access, option }: SocketAddress): string => option ?? ACCESS[access].setting;

/**
 * Listens on a socket, and creates its directory if needed. The directory's mode keeps other users
 * out until the socket's own mode is set.
 * @param onFree is called once the path is free, just before the socket is created.
 * @throws the errors of {@link checkSocketPath}; CONFLICT if another daemon listens there;
 * DISK_FAILED.
 */
export async function listenAt(
  server: Server,
  socketAddress: SocketAddress,
  onFree?: () => void,
): Promise<void> {
  const { path, access } = socketAddress;
  await claimSocketPath(socketAddress);
  onFree?.();
  await new Promise<void>((done, fail) => {
    server.once('error', fail);
    server.listen({ path, backlog: LISTEN_BACKLOG }, () => {
      server.off('error', fail);
      done();
    });
  }).catch((thrown: unknown) => {
    throw toBzzzError(thrown, 'DISK_FAILED');
  });
  await chmod(path, ACCESS[access].mode);
}

/**
 * Removes a stale socket. Call it after the database is open: the database lock keeps two daemons
 * with the same data directory from replacing the socket at the same time.
 */
async function claimSocketPath(socketAddress: SocketAddress): Promise<void> {
  const { path, access } = socketAddress;
  checkLength(socketAddress);
  try {
    await makeDirs(resolve(dirname(path)), Number.parseInt(ACCESS[access].dir, 8));
  } catch (thrown) {
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
  // A missing directory must fail here, because another user could create it before the bind.
  if (!(await checkDirAndPath(socketAddress))) return;
  if (await isAlive(path)) {
    throw new BzzzError('CONFLICT', `another process is already listening on ${path}`, {
      hint: `use or stop that process, or set ${optionOf(socketAddress)} to a different path`,
    });
  }
  await unlink(path);
}

/**
 * Checks that a daemon could listen at a path, without changing anything.
 * @returns whether a socket exists there, stale or not.
 * @throws PATH_TOO_LONG; LOOSE_PERMISSIONS for the directory; CONFLICT if the path is a symbolic
 * link or another kind of file.
 */
export async function checkSocketPath(socketAddress: SocketAddress): Promise<boolean> {
  checkLength(socketAddress);
  return (await exists(dirname(socketAddress.path))) && checkDirAndPath(socketAddress);
}

async function checkDirAndPath(socketAddress: SocketAddress): Promise<boolean> {
  const { path, access } = socketAddress;
  await checkPrivateDir(dirname(path), ACCESS[access].dir);
  const found = await lstatIfExists(path);
  if (found === undefined || found.isSocket()) return found !== undefined;
  const what = found.isSymbolicLink() ? 'a symbolic link' : 'not a socket';
  throw new BzzzError('CONFLICT', `${path} is ${what}`, {
    why: 'bzzz only replaces a stale socket from an earlier run',
    hint: `set ${optionOf(socketAddress)} to an unused path`,
  });
}

function checkLength(socketAddress: SocketAddress): void {
  const { path } = socketAddress;
  const length = Buffer.byteLength(path);
  const most = maxSocketPathBytes();
  const example = process.platform === 'linux' ? ', such as /run/user/$(id -u)/bzzz.sock' : '';
  if (length <= most) return;
  throw new BzzzError('PATH_TOO_LONG', `the socket path ${path} is too long`, {
    why: `the path is ${length} bytes long, and the limit is ${most}`,
    hint: `set ${optionOf(socketAddress)} to a shorter path${example}`,
    details: { path, bytes: length, most },
  });
}

async function lstatIfExists(path: string): Promise<Stats | undefined> {
  try {
    return await lstat(path);
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return undefined;
    throw toBzzzError(thrown, 'DISK_FAILED');
  }
}

/** Whether a process listens on the socket. The kernel refuses connections to a stale one. */
function isAlive(path: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(path);
    const end = (alive: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      done(alive);
    };
    const timer = setTimeout(end, PROBE_MS, true);
    socket.once('connect', () => end(true));
    socket.once('error', (e) => end(!('code' in e) || e.code !== 'ECONNREFUSED'));
  });
}
