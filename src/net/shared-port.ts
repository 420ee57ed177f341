/**
 * Lets programs reach the control API on the port on which peers listen. The TCP transport of
 * libp2p has no way to share its port, so its server is taken from a private field.
 * @module
 */
import { Server, type Socket } from 'node:net';
import type { CreateListenerOptions, Listener, Transport } from '@libp2p/interface';
import type { tcp } from '@libp2p/tcp';
import { FirstBytes, type Speech } from '../auth/listener/first-byte.ts';
import { BzzzError } from '../base/errors.ts';

/** Gets the connections that are not of peers. */
export type Visitors = (connection: Socket, speech: Exclude<Speech, 'peer'>) => void;

type Factory = ReturnType<typeof tcp>;

/** Time for running requests to end when the port closes. */
const GRACE_MS = 500;

/** The transport, with listeners that give `visitors` what is not libp2p. */
export const sharedPort =
  (factory: Factory, visitors: Visitors): Factory =>
  (components) => {
    const transport: Transport = factory(components);
    const create = transport.createListener.bind(transport);
    transport.createListener = (options: CreateListenerOptions): Listener => {
      const listener = create(options);
      const others = share(serverOf(listener), visitors);
      const close = listener.close.bind(listener);
      listener.close = async () => {
        // The port is closed when all its connections are, and the transport ends only its own.
        const late = setTimeout(() => {
          for (const connection of others) connection.destroy();
        }, GRACE_MS);
        await close().finally(() => clearTimeout(late));
      };
      return listener;
    };
    return transport;
  };

function serverOf(listener: Listener): Server {
  const server: unknown = Reflect.get(listener, 'server');
  if (server instanceof Server) return server;
  throw new BzzzError('INTERNAL', 'the TCP transport has no server', {
    hint: 'give BZZZ_HTTP_LISTEN a port of its own',
  });
}

/** @returns the open connections that are not of peers, as far as anybody knows. */
function share(server: Server, visitors: Visitors): ReadonlySet<Socket> {
  const others = new Set<Socket>();
  const peers = server.listeners('connection');
  server.removeAllListeners('connection');
  const firstBytes = new FirstBytes();
  server.on('connection', (connection: Socket) => {
    others.add(connection);
    connection.once('close', () => others.delete(connection));
    firstBytes.sort(connection, (speech) => {
      if (speech === 'peer') others.delete(connection);
      if (speech !== 'peer') visitors(connection, speech);
      // The transport throws for a connection that comes while it closes.
      else if (server.listening) for (const take of peers) take.call(server, connection);
      else connection.destroy();
    });
  });
  return others;
}
