/**
 * Carries transfers of blocks (the chunks of large content) over libp2p, with one stream per
 * request. Streams are for cluster members only and use existing connections: this file never
 * dials.
 * @module
 */

import type { Connection, Stream } from '@libp2p/interface';
import type { PeerId } from '../base/brands.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { BlockNet, BlockStream } from '../dht/blocks/wire.ts';
import { systemClock } from '../system/system.ts';
import { idOf, openConnections, type ProtocolHost } from './common/connections.ts';
import type { MemberGate } from './members/gate.ts';
import { frameStream } from './wire/frames.ts';
import { pingMuxer } from './wire/muxer.ts';
import { Pacer } from './wire/pacer.ts';

export interface BlockStreamsOptions {
  readonly protocol: string;
  /** Timeout for each read and write. @default 5000 */
  readonly stepMs?: number;
}

export interface BlockStreamsDeps {
  readonly host: ProtocolHost;
  readonly gate: Pick<MemberGate, 'guard' | 'isCleared'>;
  /** Called whenever data arrives, even part of a frame. */
  onBlockData?(peer: PeerId): void;
}

/**
 * Stream limit per connection and direction. The block store, which makes and serves the requests,
 * has a lower limit of its own.
 */
const STREAMS = 32;
const STEP_MS = 5_000;

export class BlockStreams implements BlockNet {
  readonly #options: Required<BlockStreamsOptions>;
  readonly #deps: BlockStreamsDeps;
  readonly #pacers = new WeakMap<Connection, Pacer>();

  constructor(options: BlockStreamsOptions, deps: BlockStreamsDeps) {
    this.#options = { stepMs: STEP_MS, ...options };
    this.#deps = deps;
  }

  /** Starts passing members' inbound streams to `accept`. */
  async start(accept: (peer: PeerId, stream: BlockStream) => Promise<void>): Promise<void> {
    const { host, gate } = this.#deps;
    const inbound = gate.guard((stream, connection) =>
      accept(idOf(connection.remotePeer), this.#frames(connection, stream)),
    );
    await host.handle(this.#options.protocol, inbound, {
      maxInboundStreams: STREAMS,
      maxOutboundStreams: STREAMS,
    });
  }

  async stop(): Promise<void> {
    await this.#deps.host.unhandle(this.#options.protocol);
  }

  async open(peer: PeerId, signal: AbortSignal): Promise<BlockStream> {
    const { host, gate } = this.#deps;
    const connection = openConnections(host, peer).find((one) => gate.isCleared(one));
    if (connection === undefined) {
      throw new BzzzError('PEER_UNREACHABLE', `${peer} is not connected`);
    }
    try {
      const timed = AbortSignal.any([signal, AbortSignal.timeout(this.#options.stepMs)]);
      const stream = await connection.newStream(this.#options.protocol, { signal: timed });
      return this.#frames(connection, stream);
    } catch (thrown) {
      throw toBzzzError(thrown, 'PEER_UNREACHABLE');
    }
  }

  #frames(connection: Connection, stream: Stream): BlockStream {
    const pacer = this.#pacers.getOrInsertComputed(
      connection,
      () => new Pacer(systemClock, () => pingMuxer(connection)),
    );
    const closed = new AbortController();
    const onClose = (): void =>
      closed.abort(new BzzzError('PEER_UNREACHABLE', 'the stream was closed'));
    if (stream.status === 'open') stream.addEventListener('close', onClose, { once: true });
    else onClose();
    const peer = idOf(connection.remotePeer);
    stream.addEventListener('message', () => this.#deps.onBlockData?.(peer));
    return {
      ...frameStream(stream, { maxBytes: LIMITS.blockFrameBytes, stepMs: this.#options.stepMs }),
      pace: (wanted) => pacer.take(wanted, closed.signal),
    };
  }
}
