/**
 * The daemon's ssh-agent front end, through which ssh, ssh-keygen and git sign with the cluster's
 * keys. It listens on a unix socket next to each control socket (a socket of the daemon's HTTP API),
 * with the same permissions. If a socket cannot be created, the daemon logs a warning and runs
 * without it.
 * @module
 */
import { errorText, toBzzzError } from '../../base/errors.ts';
import type { Clock, Service } from '../../base/ports.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import { createHandler, type HandlerDeps } from './handler.ts';
import { AgentSockets, agentPath } from './sockets.ts';

export interface AgentDeps extends HandlerDeps {
  readonly clock: Clock;
  /** While it is missing, the directory of a removed socket is not recreated. */
  readonly dataDir?: string;
}

/** @param controls the control sockets. The agent opens one socket next to each. */
export function createAgent(controls: readonly SocketAddress[], deps: AgentDeps): Service {
  const { clock, log, dataDir } = deps;
  const sockets = new AgentSockets({
    clock,
    dataDir,
    // As on the control socket, because the daemon needs its file descriptors.
    maxConnections: 256,
    onDrop: () =>
      log.warn(
        { hint: 'check which clients are keeping connections open' },
        'rejected a connection on the ssh-agent socket: too many connections',
      ),
    report: (text) => log.warn({}, text),
  });

  const listen = async ({ path: control, access }: SocketAddress): Promise<void> => {
    const path = agentPath(control);
    try {
      await sockets.listen({ path, access }, () => createHandler(access, deps));
      log.info({ path }, 'listening on the ssh-agent socket');
    } catch (thrown) {
      const { hint } = toBzzzError(thrown);
      log.warn(
        { path, error: errorText(thrown), hint },
        "failed to open the ssh-agent socket; ssh and git cannot use this host's keys",
      );
    }
  };

  return {
    name: 'agent',
    async start() {
      for (const address of controls) await listen(address);
    },
    stop: () => sockets.close(),
  };
}
