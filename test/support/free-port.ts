/**
 * Allocates free ports for tests. They are below the ephemeral range, so outgoing sockets never
 * take them, and above the fixed ports of archived-cluster.ts.
 */
import { createServer, type ListenOptions } from 'node:net';

const FIRST = 22_000;
const LAST = 32_000;
let next = FIRST + (process.pid % 100) * 100;

/**
 * Tries to listen. With `keep`, holds the socket until the process exits.
 * @returns true on success.
 */
const listens = (options: ListenOptions, keep: boolean): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(options, () => {
      if (keep) resolve(server.unref().listening);
      else server.close(() => resolve(true));
    });
  });

/**
 * Reserves the port against other test processes, because a port looks free while its daemon
 * restarts. The lock is a Linux abstract socket, which is released when the process exits.
 */
const isOurs = async (port: number): Promise<boolean> =>
  process.platform !== 'linux' || listens({ path: `\0bzzz-test-port-${port}` }, true);

export async function freePort(): Promise<number> {
  for (let tries = 0; tries < 1_000; tries++) {
    next = next >= LAST ? FIRST : next + 1;
    const port = next;
    // Reserve first. Probing another process's port could keep its daemon from listening.
    if ((await isOurs(port)) && (await listens({ port, host: '127.0.0.1' }, false))) return port;
  }
  throw new Error(`no free port between ${FIRST} and ${LAST}`);
}
