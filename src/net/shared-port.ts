/**
 * Port sharing between libp2p and the control API. The first bytes of each connection show whether
 * it is libp2p, HTTP or TLS. libp2p's TCP transport has no hook for this, so we take the
 * transport's `net.Server` from a private field.
 * @module
 */
import { Server, type Socket } from 'node:net';
import type { CreateListenerOptions, Listener, Transport } from '@libp2p/interface';
import type { tcp } from '@libp2p/tcp';
import { type Protocol, ProtocolSniffer } from '../auth/listener/protocol-sniffer.ts';
import { BzzzError } from '../base/errors.ts';

/** Receives the connections that are not libp2p. */
export type HttpHandler = (connection: Socket, protocol: Exclude<Protocol, 'peer'>) => void;

type Factory = ReturnType<typeof tcp>;

/** How long running HTTP requests get to finish when the port closes. */
const GRACE_MS = 500;

/**
 * Wraps the TCP transport so that its listeners pass non-libp2p connections to a handler.
 * @param handler returns undefined while the port is not shared.
 */
export const sharedPort =
  (factory: Factory, handler: () => HttpHandler | undefined): Factory =>
  (components) => {
    const transport: Transport = factory(components);
    const create = transport.createListener.bind(transport);
    transport.createListener = (options: CreateListenerOptions): Listener => {
      const listener = create(options);
      const others = demultiplex(serverOf(listener), handler);
      const close = listener.close.bind(listener);
      listener.close = async () => {
        // The server finishes closing only when all its connections have ended. The transport ends
        // only the libp2p connections, so end the others here.
        const timer = setTimeout(() => {
          for (const connection of others) connection.destroy();
        }, GRACE_MS);
        await close().finally(() => clearTimeout(timer));
      };
      return listener;
    };
    return transport;
  };

function serverOf(listener: Listener): Server {
  const server: unknown = Reflect.get(listener, 'server');
  if (server instanceof Server) return server;
  throw new BzzzError('INTERNAL', 'the TCP transport has no server', {
    hint: 'set BZZZ_HTTP_LISTEN to a separate port',
  });
}

/**
 * Installs the demultiplexer.
 * @returns a live set of the connections not known to be libp2p.
 */
function demultiplex(server: Server, handler: () => HttpHandler | undefined): ReadonlySet<Socket> {
  const others = new Set<Socket>();
  const peers = server.listeners('connection');
  server.removeAllListeners('connection');
  const firstBytes = new ProtocolSniffer();
  server.on('connection', (connection: Socket) => {
    const onHttp = handler();
    if (onHttp === undefined) {
      for (const listener of peers) listener.call(server, connection);
      return;
    }
    others.add(connection);
    connection.once('close', () => others.delete(connection));
    firstBytes.sniff(connection, (protocol) => {
      if (protocol === 'peer') others.delete(connection);
      if (protocol !== 'peer') onHttp(connection, protocol);
      // The transport throws if it gets a connection while closing.
      else if (server.listening) for (const listener of peers) listener.call(server, connection);
      else connection.destroy();
    });
  });
  return others;
}
