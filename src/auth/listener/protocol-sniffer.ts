/**
 * Protocol sniffing, so that one port can serve both peers and API clients. The first byte of a
 * connection decides: libp2p's multistream-select starts with 0x13, a TLS record with 0x16, and an
 * HTTP request with a capital letter.
 * @module
 */
import type { Socket } from 'node:net';
import { connectionPoolSize } from '../../system/open-files.ts';

export type Protocol = 'peer' | 'tls' | 'http';

const protocolOf = (first: number): Protocol | undefined => {
  if (first === 0x13) return 'peer';
  if (first === 0x16) return 'tls';
  return first >= 0x41 && first <= 0x5a ? 'http' : undefined;
};

const FIRST_BYTE_MS = 5_000;

/** Sniffs the connections of one port. */
export class ProtocolSniffer {
  /**
   * Connections that have sent nothing yet. Real clients send at once, so the oldest is evicted.
   */
  readonly #silent = new Set<Socket>();
  readonly #limit = connectionPoolSize();
  readonly #limitMs: number;

  /** @param limitMs the time after which a silent connection is closed. */
  constructor(limitMs = FIRST_BYTE_MS) {
    this.#limitMs = limitMs;
  }

  /** Closes the connections that have sent nothing yet. */
  close(): void {
    for (const socket of this.#silent) socket.destroy();
  }

  /**
   * Calls `onProtocol` without consuming any bytes. Closes the socket if the protocol is unknown.
   */
  sniff(socket: Socket, onProtocol: (protocol: Protocol) => void): void {
    const [oldest] = this.#silent;
    if (oldest !== undefined && this.#silent.size >= this.#limit) {
      this.#silent.delete(oldest);
      oldest.destroy();
    }
    this.#silent.add(socket);
    const close = (): void => void socket.destroy();
    const timeout = setTimeout(close, this.#limitMs);
    let isSettled = false;
    const settle = (): void => {
      if (isSettled) return;
      isSettled = true;
      this.#silent.delete(socket);
      clearTimeout(timeout);
      socket.off('error', close).off('close', settle).off('readable', read);
    };
    const read = (): void => {
      const bytes: Buffer | null = socket.read();
      if (bytes === null) return;
      settle();
      socket.unshift(bytes);
      const protocol = protocolOf(bytes[0] ?? 0);
      if (protocol === undefined) close();
      else onProtocol(protocol);
    };
    socket.on('error', close).on('close', settle).on('readable', read);
  }
}
