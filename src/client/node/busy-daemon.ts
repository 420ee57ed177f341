/**
 * Distinguishes a busy daemon from an absent one after a request on its Unix socket has failed. The
 * CLI, `bzzz ui` and the client library all use this.
 *
 * A daemon that can still respond reports overload itself, with BUSY. These are the cases in which
 * it cannot:
 *
 * | the daemon                                               | what the client sees        |
 * | -------------------------------------------------------- | --------------------------- |
 * | is stalled or stopped, and its listen backlog is full    | EAGAIN from `connect`       |
 * | is out of file descriptors (libuv accepts, then closes)  | ECONNRESET or EPIPE         |
 * | has locked its database but is not listening yet         | ENOENT, or ECONNREFUSED     |
 * |                                                          | from a stale socket         |
 * @module
 */

import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { RAISE_FILE_LIMIT } from '../../base/hints.ts';

/**
 * The delay before probing the socket. An exiting daemon closes its connections just before its
 * listening socket, and would look busy if probed at once.
 */
const EXIT_MS = 200;

export interface FailedRequest {
  readonly socket: string;
  /** Whether the connection was established, so that the daemon may have received the request. */
  readonly sent: boolean;
  /** Where to look for a daemon that is still starting. If undefined, that case is not detected. */
  readonly dataDir?: string | undefined;
  readonly cause: unknown;
}

/** Whether the error shows that a daemon is running but could not serve the request. */
export const isBusyOrStarting = ({ code, details }: BzzzError): boolean =>
  code === 'BUSY' || details.starting === true;

/**
 * @returns a BUSY error with the reason, or undefined if there is no daemon or this user may not
 * connect. A daemon that is starting gives DAEMON_UNREACHABLE with `details.starting`, because
 * scripts wait for startup by retrying on that code.
 */
export async function busyError(failed: FailedRequest): Promise<BzzzError | undefined> {
  const { socket, sent, dataDir, cause } = failed;
  const details = { socket, sent };
  if (sent) await sleep(EXIT_MS);
  const state = await probe(socket);
  if (state === 'EMFILE' || state === 'ENFILE') {
    return new BzzzError('BUSY', `cannot connect to ${socket}: out of file descriptors`, {
      why: 'this process or the system has too many open files',
      hint: 'close some files, or raise the limit with `ulimit -n`',
      details,
      cause,
    });
  }
  const isRunning = state === 'connected' || state === 'EAGAIN';
  const shortage = isRunning && dataDir !== undefined && (await descriptorShortageOf(dataDir));
  if (shortage) {
    return new BzzzError('BUSY', `the daemon on ${socket} is running but busy`, {
      why: shortage,
      hint: RAISE_FILE_LIMIT,
      details,
      cause,
    });
  }
  if (state === 'connected' && sent) {
    return new BzzzError('BUSY', `the daemon on ${socket} is running but busy`, {
      why: 'the daemon closed the connection without responding, probably because it reached its limit of connections or open files',
      hint: 'try again; run `ss -xp` to list the connected clients',
      details,
      cause,
    });
  }
  if (isRunning) {
    return new BzzzError('BUSY', `the daemon on ${socket} is running but busy`, {
      why: 'the daemon is not accepting connections because it is overloaded, stalled or suspended',
      hint: 'try again; use `top` to check whether the daemon is waiting for CPU or disk, or is stopped (state T)',
      details,
      cause,
    });
  }
  if (sent || dataDir === undefined || !['ENOENT', 'ECONNREFUSED'].includes(state))
    return undefined;
  const pid = await startingDaemon(dataDir, socket);
  if (pid === undefined) return undefined;
  if (state === 'ENOENT' && (await isBound(socket))) {
    return new BzzzError('DAEMON_UNREACHABLE', `the daemon is running, but ${socket} was removed`, {
      hint: 'try again, because the daemon recreates the socket; if this persists, check its log',
      details: { ...details, starting: true, pid },
      cause,
    });
  }
  return new BzzzError('DAEMON_UNREACHABLE', `the daemon for ${dataDir} is still starting`, {
    why: `process ${pid} has opened the data directory but is not listening on ${socket} yet`,
    hint: 'try again later; if this persists, check the daemon log',
    details: { ...details, starting: true, pid },
    cause,
  });
}

/** Whether a process is listening on the socket, even if it is too busy to accept a connection. */
export const isListening = async (socket: string): Promise<boolean> =>
  ['connected', 'EAGAIN'].includes(await probe(socket));

/** @returns `connected` or the system's error code. A Unix socket reports either immediately. */
function probe(path: string): Promise<string> {
  return new Promise((done) => {
    const socket = connect(path);
    socket.on('error', (error) => done(systemCode(error)));
    socket.once('connect', () => {
      socket.destroy();
      done('connected');
    });
  });
}

/** Returns the process id of a daemon that holds the lock and is not listening on another socket. */
const startingDaemon = (dataDir: string, socket: string): Promise<number | undefined> =>
  inspectDaemon(dataDir, async (pid, fds) => {
    const links = await fulfilled(fds.map((fd) => readlink(fd)));
    const paths = listeningPaths(await readFile(`/proc/${pid}/net/unix`, 'utf8'), links);
    return paths.length === 0 || paths.includes(socket) ? pid : undefined;
  });

/** Describes a daemon that has reached its open-file limit, and so cannot report that itself. */
export const descriptorShortageOf = (dataDir: string): Promise<string | undefined> =>
  inspectDaemon(dataDir, async (pid, fds) => {
    const limits = await readFile(`/proc/${pid}/limits`, 'utf8');
    const limit = Number(/^Max open files +(\d+)/m.exec(limits)?.[1]);
    // libuv briefly frees one spare descriptor to refuse a connection.
    return fds.length + 1 >= limit
      ? `the daemon is out of file descriptors (process ${pid} has ${fds.length} open files, and its limit is ${limit})`
      : undefined;
  });

/** Whether a process has created a socket at this path and still listens, even if the file is gone. */
export async function isBound(socket: string): Promise<boolean> {
  // Without /proc, that cannot be known.
  const table = await readFile('/proc/net/unix', 'utf8').catch(() => '');
  return [...table.matchAll(LISTENING)].some(([, , path]) => path === socket);
}

/**
 * Calls `inspect` for the daemon that holds the database lock, with the paths of its descriptors.
 * The lock is looked up in /proc (see proc(5)), because trying to take the lock could make
 * that daemon fail to start.
 */
export async function inspectDaemon<T>(
  dataDir: string,
  inspect: (pid: number, fds: readonly string[]) => Promise<T>,
): Promise<T | undefined> {
  try {
    const lock = await stat(join(dataDir, 'db', 'LOCK'), { bigint: true });
    const locks = await readFile('/proc/locks', 'utf8');
    const holders = locks.matchAll(new RegExp(`WRITE +(\\d+) \\w+:\\w+:${lock.ino} `, 'g'));
    for (const [, pid] of holders) {
      // Offline commands such as `restore` take the lock too.
      const args = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
      if (!args.includes('daemon')) continue;
      // Confirm that the process has the lock file open. The inode number alone could belong to
      // another file system, and the device number in /proc/locks cannot be compared on btrfs.
      const fds = (await readdir(`/proc/${pid}/fd`)).map((fd) => `/proc/${pid}/fd/${fd}`);
      const files = await fulfilled(fds.map((fd) => stat(fd, { bigint: true })));
      if (!files.some(({ dev, ino }) => dev === lock.dev && ino === lock.ino)) continue;
      return await inspect(Number(pid), fds);
    }
  } catch {
    // There is no database, no /proc or no permission, or the process has exited.
  }
  return undefined;
}

/** Skips the file descriptors that were closed after they were listed. */
const fulfilled = async <T>(lookups: readonly Promise<T>[]): Promise<T[]> =>
  (await Promise.allSettled(lookups)).flatMap((one) =>
    one.status === 'fulfilled' ? [one.value] : [],
  );

/**
 * Matches a row of /proc/net/unix with the flag __SO_ACCEPTCON, and captures its inode and path.
 */
const LISTENING = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.+)$/gm;

/** @param links the targets of a process's file descriptors. */
const listeningPaths = (table: string, links: readonly string[]): string[] =>
  [...table.matchAll(LISTENING)].flatMap(([, inode, path = '']) =>
    links.includes(`socket:[${inode}]`) ? [path] : [],
  );
