/**
 * Combines all writes to a connection within one turn of the event loop into one system call.
 * `host.ts` wraps the Noise encrypter in it.
 *
 * js-libp2p writes the length of each encrypted message separately, and every frame of yamux is
 * such a message. Without Nagle's delay, each write is a packet of its own and may wake the other
 * host for two bytes. The system call is most of the cost of a small message.
 * @module
 */
import type { Socket } from 'node:net';
import type { ConnectionEncrypter } from '@libp2p/interface';
import { assert } from '../../base/errors.ts';

/**
 * Private parts of js-libp2p's connection. The version is pinned, and each connection is checked.
 */
interface Connection {
  readonly socket: Socket;
  /** Of a relayed connection, which is a stream on another one and has no socket. */
  readonly protocol?: string;
  sendData(data: unknown): unknown;
}

type Make<C> = (components: C) => ConnectionEncrypter;
type Secured = 'secureInbound' | 'secureOutbound';

/**
 * Wraps an encrypter so that its connections combine their writes.
 * @param make the library's factory.
 */
export function overGatheredWrites<C>(make: Make<C>): Make<C> {
  return (components) => {
    const encrypter = make(components);
    for (const side of ['secureInbound', 'secureOutbound'] satisfies Secured[]) {
      const secure = encrypter[side].bind(encrypter) as (...args: unknown[]) => Promise<unknown>;
      Reflect.set(encrypter, side, (connection: unknown, ...more: unknown[]) => {
        const inner = connection as Connection;
        if (inner.protocol === undefined) gatherWrites(inner);
        return secure(connection, ...more);
      });
    }
    return encrypter;
  };
}

/**
 * Holds writes back until the end of the turn. @throws INTERNAL for an unknown kind of connection.
 */
export function gatherWrites(connection: Connection): void {
  const { socket, sendData } = connection;
  const isKnown = typeof socket?.cork === 'function' && typeof sendData === 'function';
  assert(isKnown, 'a connection without a socket to gather writes for');
  let gathering = false;
  connection.sendData = (data) => {
    if (!gathering) {
      gathering = true;
      socket.cork();
      process.nextTick(() => {
        gathering = false;
        socket.uncork();
      });
    }
    return sendData.call(connection, data);
  };
}
