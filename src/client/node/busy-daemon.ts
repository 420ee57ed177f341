/**
 * Tells a busy daemon from an absent one after a request on its Unix socket has failed. The command
 * line, `bzzz ui` and the client library all use this.
 *
 * A daemon that can answer reports its limits itself, with BUSY. These are the cases where it cannot:
 *
 * | the daemon | what a client sees |
 * | --- | --- |
 * | is stalled or stopped, and its listen backlog is full | `connect` fails with EAGAIN |
 * | has no file descriptors left (libuv accepts the connection and closes it) | ECONNRESET or EPIPE |
 * | is of an earlier release and at its connection limit | the same |
 * | has locked its store, and does not listen yet | ENOENT, or ECONNREFUSED from a stale socket |
 * @module
 */
import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, systemCode } from '../../base/errors.ts';

/** A process that is exiting may close a connection just before it closes its listening socket. */
const EXIT_MS = 200;

export interface FailedRequest {
  readonly socket: string;
  /** Whether the connection was established, so that the daemon may have received the request. */
  readonly sent: boolean;
  /** Where to look for a daemon that is starting. Without it, that case is not detected. */
  readonly dataDir?: string | undefined;
  readonly cause: unknown;
}

/** Whether an error of a request occurred before the connection was established. */
export const isConnectError = (thrown: unknown): boolean =>
  thrown instanceof Error && 'syscall' in thrown && thrown.syscall === 'connect';

/** Whether an error says that a daemon is running, although it could not serve the request. */
export const isBusyOrStarting = ({ code, details }: BzzzError): boolean =>
  code === 'BUSY' || details.starting === true;

/**
 * @returns BUSY with the reason; undefined if no daemon is there, or this user may not connect. A
 * daemon that is starting gives DAEMON_UNREACHABLE with `details.starting`, because scripts wait for
 * a start by retrying on that code.
 */
export async function busyError(failed: FailedRequest): Promise<BzzzError | undefined> {
  const { socket, sent, dataDir, cause } = failed;
  const details = { socket, sent };
  if (sent) await sleep(EXIT_MS);
  const state = await probe(socket);
  if (state === 'EMFILE' || state === 'ENFILE') {
    return new BzzzError('BUSY', `no file descriptor is left to connect to ${socket}`, {
      why: 'this program, or the whole system, has too many open files',
      hint: 'close some, or raise the limit with `ulimit -n`',
      details,
      cause,
    });
  }
  if (state === 'connected' && sent) {
    return new BzzzError('BUSY', `the daemon on ${socket} is running but busy`, {
      why: 'it closed the connection without an answer, as it does at its limit of connections or open files',
      hint: 'try again; `ss -xp` lists the programs that are connected',
      details,
      cause,
    });
  }
  if (state === 'connected' || state === 'EAGAIN') {
    return new BzzzError('BUSY', `the daemon on ${socket} is running but busy`, {
      why: 'it is not accepting connections: it is overloaded, stalled or suspended',
      hint: 'try again; `top` shows whether it waits for processor or disk, or is stopped (state T)',
      details,
      cause,
    });
  }
  if (sent || dataDir === undefined || !['ENOENT', 'ECONNREFUSED'].includes(state))
    return undefined;
  const pid = await startingDaemon(dataDir, socket);
  if (pid === undefined) return undefined;
  return new BzzzError('DAEMON_UNREACHABLE', `the daemon of ${dataDir} is still starting`, {
    why: `process ${pid} has opened the data directory, and does not answer on ${socket} yet`,
    hint: 'try again in a moment; if this lasts, see the log of the daemon',
    details: { ...details, starting: true, pid },
    cause,
  });
}

/** Whether a process listens on a socket, even if it is too busy to accept a connection. */
export const isListening = async (socket: string): Promise<boolean> =>
  ['connected', 'EAGAIN'].includes(await probe(socket));

/** @returns `connected`, or the system's error code. A Unix socket reports either at once. */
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

/**
 * The process id of a daemon that holds the lock of the store and listens on no other socket. The
 * lock is looked up in /proc (proc(5)): an attempt to take it could make that daemon's start fail.
 */
async function startingDaemon(dataDir: string, socket: string): Promise<number | undefined> {
  try {
    const lock = await stat(join(dataDir, 'db', 'LOCK'), { bigint: true });
    const locks = await readFile('/proc/locks', 'utf8');
    const holders = locks.matchAll(new RegExp(`WRITE +(\\d+) \\w+:\\w+:${lock.ino} `, 'g'));
    for (const [, pid] of holders) {
      // Offline commands such as `restore` take the lock too.
      const args = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
      if (!args.includes('daemon')) continue;
      // Inode numbers repeat across file systems, and /proc/locks names other devices on btrfs.
      const fds = (await readdir(`/proc/${pid}/fd`)).map((fd) => `/proc/${pid}/fd/${fd}`);
      const files = await whereOpen(fds.map((fd) => stat(fd, { bigint: true })));
      if (!files.some(({ dev, ino }) => dev === lock.dev && ino === lock.ino)) continue;
      const links = await whereOpen(fds.map((fd) => readlink(fd)));
      const paths = listeningPaths(await readFile(`/proc/${pid}/net/unix`, 'utf8'), links);
      return paths.length === 0 || paths.includes(socket) ? Number(pid) : undefined;
    }
  } catch {
    // There is no store, no /proc or no permission, or the process has ended: no sign of a daemon.
  }
  return undefined;
}

/** Leaves out the file descriptors that were closed since they were listed. */
const whereOpen = async <T>(lookups: readonly Promise<T>[]): Promise<T[]> =>
  (await Promise.allSettled(lookups)).flatMap((one) =>
    one.status === 'fulfilled' ? [one.value] : [],
  );

/** A row of /proc/net/unix with the flag __SO_ACCEPTCON. It ends with the inode and the path. */
const LISTENING = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) (.+)$/gm;

/** @param links the targets of a process's file descriptors. */
const listeningPaths = (table: string, links: readonly string[]): string[] =>
  [...table.matchAll(LISTENING)].flatMap(([, inode, path = '']) =>
    links.includes(`socket:[${inode}]`) ? [path] : [],
  );
