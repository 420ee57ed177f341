/**
 * Write coalescing: sends a small Noise message and its length prefix as one buffer, which the socket
 * writes without gathering. It is installed by wrapping the Noise encrypter.
 *
 * For a large message, mapping a new buffer costs as much as the cipher. Its buffer is therefore
 * reused if the kernel takes the whole message at once.
 * @module
 */
import { Socket } from 'node:net';
import type { ConnectionEncrypter, MessageStream } from '@libp2p/interface';
import { noteDeadBuffer } from '../../system/dead-buffers.ts';
import { MAX_NOISE_MESSAGE_BYTES, readWithoutErrors } from './noise-reads.ts';

/** A larger message is not worth copying. */
const MAX_COPY_BYTES = 16_384;

/** The buffer of the latest large message. */
let latest: { readonly buffer: ArrayBufferLike; isSent: boolean } | undefined;

/** Returns an uninitialized buffer for a message that Noise is about to send. */
export function ciphertextBuffer(size: number): Buffer {
  if (size <= MAX_COPY_BYTES) return Buffer.allocUnsafe(size);
  if (!latest?.isSent) noteDeadBuffer(MAX_NOISE_MESSAGE_BYTES);
  const { buffer } = latest?.isSent ? latest : Buffer.allocUnsafeSlow(MAX_NOISE_MESSAGE_BYTES);
  latest = { buffer, isSent: false };
  return Buffer.from(buffer, 0, size);
}

type Factory<C> = (components: C) => ConnectionEncrypter;

/** Wraps an encrypter factory so that its connections coalesce their writes and read cheaply. */
export function withWriteCoalescing<C>(factory: Factory<C>): Factory<C> {
  return (components) => {
    const encrypter = factory(components);
    for (const side of ['secureInbound', 'secureOutbound'] as const) {
      const secure = encrypter[side].bind(encrypter);
      encrypter[side] = async (connection, options) => {
        coalesceWrites(connection);
        const secured = await secure(connection, options);
        readWithoutErrors(secured.connection);
        return secured;
      };
    }
    return encrypter;
  };
}

function coalesceWrites(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  // A relayed connection has none.
  const socket: unknown = Reflect.get(connection, 'socket');
  connection.send = (data) => {
    // `subarray` joins the parts of a list.
    if (data.byteLength <= MAX_COPY_BYTES) return send(data.subarray());
    if (!(socket instanceof Socket) || data instanceof Uint8Array) return send(data);
    try {
      return send(data);
    } finally {
      const isSent = socket.writableLength + connection.writeBufferLength === 0;
      for (const { buffer } of data) if (buffer === latest?.buffer) latest.isSent = isSent;
    }
  };
}
