/**
 * A minimal ping service that kad-dht uses to maintain its routing table. Unlike `@libp2p/ping`,
 * which it replaces, it never dials.
 *
 * It serves the standard protocol: https://github.com/libp2p/specs/blob/master/ping/ping.md
 * @module
 */
import { randomBytes } from 'node:crypto';
import type {
  AbortOptions,
  Connection,
  PeerId,
  Stream,
  StreamMessageEvent,
} from '@libp2p/interface';
import { equalBytes } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';

const closedEarly = (): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', 'the other host closed the ping stream without responding', {
    hint: 'try again',
  });

const PING_BYTES = 32;
const PING_MS = 5_000;
/** The most ping streams per connection and direction. */
const STREAMS = 4;
/** An inbound ping stream is closed after this time without a ping. */
const IDLE_MS = 30_000;
/** The `serviceCapabilities` symbol of `@libp2p/interface`. */
const CAPABILITIES = Symbol.for('@libp2p/service-capabilities');

/** The parts of libp2p that ping uses. */
export interface PingComponents {
  readonly registrar: {
    handle(
      protocol: string,
      handler: (stream: Stream) => void,
      options: { maxInboundStreams: number; maxOutboundStreams: number },
    ): Promise<void>;
    unhandle(protocol: string): Promise<void>;
  };
  readonly connectionManager: { getConnections(peer: PeerId): Connection[] };
}

/** A libp2p service that satisfies kad-dht's dependency on ping. */
export class PingService {
  readonly [CAPABILITIES]: readonly string[] = ['@libp2p/ping'];
  readonly #protocol: string;
  readonly #components: PingComponents;

  constructor(protocol: string, components: PingComponents) {
    this.#protocol = protocol;
    this.#components = components;
  }

  async start(): Promise<void> {
    await this.#components.registrar.handle(this.#protocol, echoPings, {
      maxInboundStreams: STREAMS,
      maxOutboundStreams: STREAMS,
    });
  }

  async stop(): Promise<void> {
    await this.#components.registrar.unhandle(this.#protocol);
  }

  /**
   * Pings a peer over an existing connection.
   * @returns the round-trip time in ms.
   * @throws PEER_UNREACHABLE.
   */
  async ping(peer: PeerId, options: AbortOptions = {}): Promise<number> {
    const [connection] = this.#components.connectionManager.getConnections(peer);
    if (connection === undefined) {
      throw new BzzzError('PEER_UNREACHABLE', `no connection to ${peer}`);
    }
    const signal = options.signal ?? AbortSignal.timeout(PING_MS);
    const stream = await connection.newStream(this.#protocol, { signal });
    const started = performance.now();
    try {
      const sent = new Uint8Array(randomBytes(PING_BYTES));
      const echo = readEcho(stream, signal);
      // If `send` throws, nobody awaits `echo`, so avoid an unhandled rejection.
      echo.catch(() => {});
      stream.send(sent);
      if (!equalBytes(sent, await echo)) {
        throw new BzzzError('BAD_MESSAGE', `${peer} sent an invalid ping response`);
      }
      await stream.close({ signal });
      return performance.now() - started;
    } catch (thrown) {
      stream.abort(asError(thrown));
      throw thrown;
    }
  }
}

/**
 * Reads 32 bytes.
 * @throws PEER_UNREACHABLE if the stream ends first; TIMEOUT.
 */
function readEcho(stream: Stream, signal: AbortSignal): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const parts: Uint8Array[] = [];
    let length = 0;
    const end = (settle: () => void): void => {
      stream.removeEventListener('message', onMessage);
      stream.removeEventListener('close', onEnd);
      stream.removeEventListener('remoteCloseWrite', onEnd);
      signal.removeEventListener('abort', onAbort);
      settle();
    };
    const onMessage = (event: StreamMessageEvent): void => {
      const part = event.data.slice();
      parts.push(part);
      length += part.length;
      if (length < PING_BYTES) return;
      end(() => resolve(new Uint8Array(Buffer.concat(parts)).subarray(0, PING_BYTES)));
    };
    const onEnd = (): void => end(() => reject(closedEarly()));
    const onAbort = (): void => end(() => reject(new BzzzError('TIMEOUT', 'ping timed out')));
    stream.addEventListener('message', onMessage);
    stream.addEventListener('close', onEnd);
    stream.addEventListener('remoteCloseWrite', onEnd);
    signal.addEventListener('abort', onAbort);
    if (signal.aborted) onAbort();
    else if (stream.status !== 'open') onEnd();
  });
}

/**
 * Echoes every byte until the peer closes the stream. Reading pauses while the send buffer is full,
 * so flow control stops a peer that sends but never reads, and its data does not pile up here.
 */
function echoPings(stream: Stream): void {
  let idle = setTimeout(onIdle, IDLE_MS).unref();
  function onIdle(): void {
    stream.abort(new BzzzError('TIMEOUT', `no ping received for ${IDLE_MS} ms`));
  }
  stream.addEventListener('message', (event) => {
    clearTimeout(idle);
    idle = setTimeout(onIdle, IDLE_MS).unref();
    try {
      // Copy, because received bytes are views into a shared buffer.
      if (!stream.send(event.data.slice())) stream.pause();
    } catch (thrown) {
      // The peer closed the stream right after its ping.
      stream.abort(asError(thrown));
    }
  });
  stream.addEventListener('drain', () => {
    // A closing stream still emits `drain`, but cannot be resumed.
    if (stream.status === 'open' && stream.readStatus === 'paused') stream.resume();
  });
  stream.addEventListener('close', () => clearTimeout(idle));
  stream.addEventListener('remoteCloseWrite', () => {
    const signal = AbortSignal.timeout(PING_MS);
    stream.close({ signal }).catch((thrown: unknown) => stream.abort(asError(thrown)));
  });
}

const asError = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(String(thrown));
