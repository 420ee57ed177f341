/**
 * Recreates a Unix socket whose file was deleted, for example by a cleaner of temporary files. The
 * kernel does not tell the listener, which just gets no more connections, so the path is polled.
 * @module
 */
import { existsSync, lstatSync, renameSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { dirname } from 'node:path';
import { coarseClock } from '../../base/coarse-clock.ts';
import { errorText } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { Task } from '../../base/task.ts';
import { listenAt, type SocketAddress } from './socket.ts';

const POLL_MS = 1_000;

export interface KeepListeningDeps {
  readonly clock: Clock;
  /** Reports a recreated socket, and each new reason why that failed. */
  readonly report: (text: string) => void;
  /**
   * No directory is created while this one is missing. If the data directory were created again,
   * `mv` would put the original inside it.
   */
  readonly dataDir?: string | undefined;
}

/** Stops accepting connections, and resolves when the accepted ones have closed. */
export type StopListening = () => Promise<void>;

/**
 * Like {@link listenAt}, and keeps the socket in place. A substitute server accepts the connections
 * to a recreated socket, and passes them to `server`, whose other connections are not disturbed.
 */
export async function keepListening(
  server: Server,
  address: SocketAddress,
  { clock, report, dataDir }: KeepListeningDeps,
): Promise<StopListening> {
  const { path } = address;
  await listenAt(server, address);
  /** The original socket works again if it is moved back. */
  const original = fileId(path);
  let recreated: string | undefined;
  let substitute: Server | undefined;
  let closed: Promise<unknown> = Promise.resolve();
  let failure: string | undefined;

  const isOwn = (id: string | undefined): boolean =>
    id !== undefined && (id === original || id === recreated);
  /** Closing a server unlinks its path, even if another daemon's socket is there by now. */
  const close = (one: Server | undefined): Promise<void> =>
    new Promise((done) => {
      if (!one?.listening) return done();
      const aside = `${path}.${process.pid}`;
      const isAside = !isOwn(fileId(path)) && tryRename(path, aside);
      one.close(() => done());
      if (isAside) tryRename(aside, path);
    });
  const recreate = async (): Promise<void> => {
    const next = substituteFor(server);
    await listenAt(next, address, () => {
      closed = Promise.all([closed, close(substitute)]).then(() => {});
      substitute = next;
      recreated = undefined;
    });
    next.on('error', (error) => server.emit('error', error));
    recreated = fileId(path);
  };
  const task = new Task(coarseClock(clock), async ({ sleep }) => {
    while (await sleep(POLL_MS)) {
      if (isOwn(fileId(path))) continue;
      if (dataDir !== undefined && !existsSync(dataDir) && !existsSync(dirname(path))) continue;
      try {
        await recreate();
        failure = undefined;
        report(`recreated the socket ${path}, which had been removed`);
      } catch (thrown) {
        const text = `cannot recreate the socket ${path}: ${errorText(thrown)}`;
        if (text !== failure) report(text);
        failure = text;
      }
    }
  });
  task.start();
  return async () => {
    await Promise.all([close(server), task.stop().then(() => close(substitute))]);
    await closed;
  };
}

function substituteFor(server: Server): Server {
  const allowHalfOpen = Reflect.get(server, 'allowHalfOpen') === true;
  const substitute = createServer({ allowHalfOpen }, (socket) => server.emit('connection', socket));
  substitute.maxConnections = server.maxConnections;
  return substitute.on('drop', () => server.emit('drop'));
}

function tryRename(from: string, to: string): boolean {
  try {
    renameSync(from, to);
    return true;
  } catch {
    // The file is gone, or this user could not unlink it either.
    return false;
  }
}

/** Synchronous, because waking a worker thread every second would cost an idle daemon more. */
function fileId(path: string): string | undefined {
  try {
    const { dev, ino } = lstatSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    // If the path is not simply missing, the attempt to listen there reports why.
    return undefined;
  }
}
