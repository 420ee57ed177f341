/**
 * The listening sockets of an ssh-agent, and their open connections.
 * @module
 */
import { createServer, type Socket } from 'node:net';
import { basename, dirname, extname, join } from 'node:path';
import { errorText } from '../../base/errors.ts';
import {
  type KeepListeningDeps,
  keepListening,
  type StopListening,
} from '../../node/control-socket/keep-listening.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import { type FrameHandler, serveClient } from './connection.ts';

/** A daemon's agent socket is `agent.sock` for `control.sock`, and `NAME-agent.sock` for `NAME.sock`. */
export function agentPath(controlSocket: string): string {
  const end = extname(controlSocket);
  const name = basename(controlSocket, end);
  return join(dirname(controlSocket), `${name === 'control' ? '' : `${name}-`}agent${end}`);
}

export interface SocketsDeps extends KeepListeningDeps {
  /** Further connections are closed at once. */
  readonly maxConnections: number;
  /** A connection was closed because too many are open. */
  readonly onDrop: () => void;
}

export class AgentSockets {
  readonly #deps: SocketsDeps;
  readonly #stops: StopListening[] = [];
  readonly #open = new Set<Socket>();

  constructor(deps: SocketsDeps) {
    this.#deps = deps;
  }

  /**
   * @param createHandler is called once for each connection.
   * @throws the errors of {@link keepListening}.
   */
  async listen(address: SocketAddress, createHandler: () => FrameHandler): Promise<void> {
    const { clock, maxConnections, onDrop, report } = this.#deps;
    const server = createServer((socket) => {
      this.#open.add(socket);
      socket.once('close', () => this.#open.delete(socket));
      serveClient(socket, clock, createHandler());
    });
    server.maxConnections = maxConnections;
    server.on('drop', onDrop);
    this.#stops.push(await keepListening(server, address, this.#deps));
    server.on('error', (error) => report(`cannot accept a connection: ${errorText(error)}`));
  }

  /** Deletes the socket files and disconnects all clients, which cancels their requests. */
  async close(): Promise<void> {
    const closed = this.#stops.map((stop) => stop());
    for (const socket of this.#open) socket.destroy();
    await Promise.all(closed);
  }
}
