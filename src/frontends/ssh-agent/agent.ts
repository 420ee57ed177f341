/**
 * The SSH agent of the daemon: a socket beside each control socket, by which ssh, ssh-keygen and
 * git sign with keys of the cluster. Whoever may open the control socket may open it too. The
 * daemon runs without it where it cannot be made.
 * @module
 */
import { createServer, type Server, type Socket } from 'node:net';
import { basename, dirname, extname, join } from 'node:path';
import { errorText, toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger, Service } from '../../base/ports.ts';
import { listenAt, type SocketPlace } from '../../node/control-socket/socket.ts';
import { serveClient } from './connection.ts';
import { createHandler, type HandlerDeps } from './handler.ts';

/** Further connections are closed at once. */
const MAX_CONNECTIONS = 256;

export interface AgentDependencies extends HandlerDeps {
  readonly log: Logger;
  readonly clock: Clock;
}

/** Where the agent's socket is: `agent.sock` for `control.sock`, else `NAME-agent.sock`. */
export function agentPath(controlSocket: string): string {
  const end = extname(controlSocket);
  const name = basename(controlSocket, end);
  return join(dirname(controlSocket), `${name === 'control' ? '' : `${name}-`}agent${end}`);
}

/** Creates the agent. @param controls the control sockets that it stands beside. */
export function createAgent(controls: readonly SocketPlace[], deps: AgentDependencies): Service {
  const { log } = deps;
  const open = new Set<Socket>();
  const servers: Server[] = [];

  const listen = async ({ path: control, access }: SocketPlace): Promise<void> => {
    const path = agentPath(control);
    const server = createServer((socket) => {
      open.add(socket);
      socket.once('close', () => open.delete(socket));
      serveClient(socket, deps.clock, createHandler(access, deps));
    });
    server.maxConnections = MAX_CONNECTIONS;
    server.on('drop', () =>
      log.warn(
        { hint: 'see which programs keep connections open' },
        'a program was turned away at the socket for ssh: too many are connected',
      ),
    );
    try {
      await listenAt(server, { path, access });
    } catch (thrown) {
      const { hint } = toBzzzError(thrown);
      log.warn(
        { path, error: errorText(thrown), hint },
        'ssh and git cannot use keys of this node',
      );
      return;
    }
    server.on('error', (err) =>
      log.error({ err, hint: 'start the daemon again' }, 'the socket for ssh failed'),
    );
    servers.push(server);
    log.info({ path }, 'agent socket open');
  };

  return {
    name: 'agent',
    async start() {
      for (const place of controls) await listen(place);
    },
    async stop() {
      const closed = servers.map((one) => new Promise<void>((done) => one.close(() => done())));
      for (const socket of open) socket.destroy();
      await Promise.all(closed);
    },
  };
}
