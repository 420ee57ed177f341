/**
 * Write coalescing: sends a small Noise message with one system call. It is installed by wrapping
 * the Noise encrypter, and uses only libp2p's public interfaces.
 *
 * js-libp2p writes the length prefix of each encrypted message separately, and every yamux frame is
 * such a message. With Nagle's algorithm off, each write is its own packet and may wake the peer
 * for two bytes. The system call is most of the cost of a small message.
 * @module
 */
import type { ConnectionEncrypter, MessageStream } from '@libp2p/interface';

/** Copying a larger message costs about as much as the second write. */
const MAX_COPY_BYTES = 16_384;

type Factory<C> = (components: C) => ConnectionEncrypter;

/** Wraps an encrypter factory so that its connections coalesce their writes. */
export function withWriteCoalescing<C>(factory: Factory<C>): Factory<C> {
  return (components) => {
    const encrypter = factory(components);
    for (const side of ['secureInbound', 'secureOutbound'] as const) {
      const secure = encrypter[side].bind(encrypter);
      encrypter[side] = (connection, options) => {
        coalesceWrites(connection);
        return secure(connection, options);
      };
    }
    return encrypter;
  };
}

function coalesceWrites(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  // `subarray` joins the parts of a list.
  connection.send = (data) => send(data.byteLength <= MAX_COPY_BYTES ? data.subarray() : data);
}
