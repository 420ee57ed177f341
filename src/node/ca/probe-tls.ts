/**
 * The TLS client of ACME probes. OpenSSL runs on the event loop, and a hostile server chooses how
 * much it computes: it verifies the server's whole chain, even though probes ignore the result.
 * @module
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';

/** For the handshake and the response together. */
const MAX_BYTES = 16_384;
/** The fraction of the event loop's time that all connections may use, after a burst. */
const DUTY_CYCLE = 0.2;
const BURST_MS = 500;

const OPTIONS: ConnectionOptions = {
  // The server is only about to obtain a valid certificate.
  rejectUnauthorized: false,
  ca: [],
  // With DHE in TLS 1.2, the server can choose a group that takes seconds. TLS 1.3 is unaffected.
  ciphers: 'ECDHE+HIGH',
  secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
};

export class ProbeTls {
  readonly #clock: Clock;
  /** Leaky bucket: the time at which all past work has drained. */
  #emptyAt = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The caller must handle the result's errors, and destroy both sockets when the signal aborts. */
  connect(socket: Socket, servername: string, protocol: string, signal: AbortSignal): TLSSocket {
    // Given the socket itself, OpenSSL would read from it without passing through JavaScript.
    const relay = new Duplex({
      read() {},
      write: (chunk, _, done) => void socket.write(chunk, () => done()),
    });
    const secure = connect({ ...OPTIONS, socket: relay, servername, ALPNProtocols: [protocol] });
    this.#feed(socket, relay, signal).catch((error: Error) => secure.destroy(error));
    return secure;
  }

  async #feed(socket: Socket, relay: Duplex, signal: AbortSignal): Promise<void> {
    const clock = this.#clock;
    const waitMs = (): number => this.#emptyAt - clock.now() - BURST_MS / DUTY_CYCLE;
    for await (const chunk of socket) {
      if (socket.bytesRead > MAX_BYTES)
        throw Object.assign(new Error('the server sent too much data'), { code: 'EMSGSIZE' });
      while (waitMs() > 0 && !signal.aborted) await pause(clock, waitMs(), signal);
      if (signal.aborted) return;
      const start = clock.now();
      // OpenSSL processes the chunk synchronously.
      relay.push(chunk);
      this.#emptyAt = Math.max(this.#emptyAt, start) + (clock.now() - start) / DUTY_CYCLE;
    }
    relay.push(null);
  }
}
