/**
 * A circuit relay for two members that cannot dial each other, for example because both are behind
 * a firewall or NAT. A third member that is connected to both forwards the bytes. Noise runs end to
 * end, so the relay cannot read them, and every protocol works as on a direct connection.
 *
 * ```
 * ada  ── to: cyd ──►  ben  ── from: ada ──►  cyd
 *      ◄───── ok ────       ◄────── ok ──────
 *      ◄════════ a libp2p connection ════════►
 * ```
 *
 * The wire protocol is our own, but the address has libp2p's usual form,
 * `/p2p/BEN/p2p-circuit/p2p/CYD`, so libp2p knows that the connection is not direct.
 * @module
 */

import type {
  Connection,
  PeerId as LibPeerId,
  Listener,
  MultiaddrConnection,
  Stream,
  Transport,
  Upgrader,
} from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { CODE_P2P, type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Announcer } from './announcer.ts';
import type { NetEnv } from './common/env.ts';
import type { MemberGate, RegistrarLike } from './members/gate.ts';
import type { Peering } from './peering/peering.ts';
import { frameStream } from './wire/frames.ts';

export interface RelayDeps extends NetEnv {
  readonly gate: Pick<MemberGate, 'guard'>;
}

/** The parts of libp2p that the relay uses. */
interface Components {
  readonly registrar: RegistrarLike & { unhandle(protocol: string): Promise<void> };
  readonly upgrader: Upgrader;
  readonly connectionManager: { getConnections(peer: LibPeerId): Connection[] };
}

type Dial = Parameters<Transport['dial']>[1];

export const headerSchema = wireObject({ way: z.enum(['to', 'from']), peer: field.peerId });
type Header = z.infer<typeof headerSchema>;

const HEADER_BYTES = 256;
const OK = new Uint8Array([1]);
const STEP_MS = 3_000;
/** The most relayed connections (circuits) over one direct connection, in each direction. */
const STREAMS = 64;
/**
 * The most circuits per pair of members. It is two because the old circuit may still be open when
 * its replacement arrives.
 */
const STREAMS_PER_PAIR = 2;

/** The multiaddr of `target` through `relay`. */
const relayAddress = (relay: PeerId, target: PeerId): string =>
  `/p2p/${relay}/p2p-circuit/p2p/${target}`;

/** The components needed to choose relays. */
interface RelaySources {
  readonly announcer: Pick<Announcer, 'latest'>;
  /** Lists the members that this host itself reaches only through a relay. */
  readonly peering: Pick<Peering, 'relayed'>;
}

/**
 * The addresses of `target` through each possible relay. Empty unless `target` has recently
 * announced that it is online.
 */
export function relayAddressesOf(
  target: PeerId,
  connected: readonly PeerId[],
  { announcer, peering }: RelaySources,
): readonly string[] {
  if (announcer.latest(target)?.fresh !== true) return [];
  const relayed = new Set(peering.relayed());
  const relays = connected.filter((p) => p !== target && !relayed.has(p));
  return relays.map((relay) => relayAddress(relay, target));
}

/** The transport factory for `createLibp2p`. The transport also relays for other members. */
export const relayTransport =
  (protocol: string, deps: RelayDeps) =>
  (components: Components): Transport =>
    new Relay(protocol, deps, components) as unknown as Transport;

/** libp2p calls `start` and `stop`. */
class Relay {
  readonly [Symbol.toStringTag] = 'bzzz/relay';
  readonly #protocol: string;
  readonly #deps: RelayDeps;
  readonly #components: Components;
  /** The number of circuits that this host is relaying, per sender and target. */
  readonly #circuits = new Map<string, number>();

  constructor(protocol: string, deps: RelayDeps, components: Components) {
    this.#protocol = protocol;
    this.#deps = deps;
    this.#components = components;
  }

  async start(): Promise<void> {
    const serve = this.#deps.gate.guard((stream, connection) => this.#serve(stream, connection));
    const limits = { maxInboundStreams: STREAMS, maxOutboundStreams: STREAMS };
    await this.#components.registrar.handle(this.#protocol, serve, limits);
  }

  async stop(): Promise<void> {
    await this.#components.registrar.unhandle(this.#protocol);
  }

  listenFilter(): Multiaddr[] {
    return [];
  }

  createListener(): Listener {
    throw new BzzzError('INTERNAL', 'cannot listen on a relay address');
  }

  dialFilter(addrs: Multiaddr[]): Multiaddr[] {
    return addrs.filter((addr) => endsOf(addr) !== undefined);
  }

  async dial(addr: Multiaddr, options: Dial): Promise<Connection> {
    const ends = endsOf(addr);
    if (ends === undefined) {
      throw new BzzzError('INVALID_ADDRESS', `${addr} is not a relay address`, {
        why: 'expected /p2p/RELAY/p2p-circuit/p2p/HOST',
      });
    }
    const header: Header = { way: 'to', peer: ends.target };
    const stream = await this.#openHop(peerIdFromString(ends.relay), header, options.signal);
    try {
      return await options.upgrader.upgradeOutbound(asConnection(stream, addr), options);
    } catch (thrown) {
      stream.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  /**
   * Opens a relay stream and sends the header.
   * @returns the stream, ready for raw bytes.
   */
  async #openHop(peer: LibPeerId, header: Header, signal?: AbortSignal): Promise<Stream> {
    const open = this.#components.connectionManager.getConnections(peer);
    const connection = open.find(({ status, direct }) => status === 'open' && direct);
    if (connection === undefined) {
      throw new BzzzError('PEER_UNREACHABLE', `${peer} is not connected`);
    }
    const limit = AbortSignal.any([AbortSignal.timeout(STEP_MS), ...(signal ? [signal] : [])]);
    const stream = await connection.newStream(this.#protocol, { signal: limit });
    const frames = frameStream(stream, { maxBytes: HEADER_BYTES, stepMs: STEP_MS });
    try {
      await frames.write(encode(header));
      await frames.read();
      frames.release();
      return stream;
    } catch (thrown) {
      frames.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  /**
   * Opens the second hop, from this relay to the target.
   * @throws BUSY at the per-pair limit, which stops one sender from using up all streams to the
   * target.
   */
  #forward(stream: Stream, sender: PeerId, target: PeerId): Promise<Stream> {
    const way = `${sender} ${target}`;
    const count = this.#circuits.get(way) ?? 0;
    if (count >= STREAMS_PER_PAIR)
      throw new BzzzError(
        'BUSY',
        `${sender} already has ${count} streams relayed through this host`,
      );
    this.#circuits.set(way, count + 1);
    stream.addEventListener('close', () => {
      const left = (this.#circuits.get(way) ?? 1) - 1;
      if (left > 0) this.#circuits.set(way, left);
      else this.#circuits.delete(way);
    });
    return this.#openHop(peerIdFromString(target), { way: 'from', peer: sender });
  }

  async #serve(stream: Stream, { remotePeer, direct }: Connection): Promise<void> {
    if (!direct) {
      // Allow one hop only. Nested circuits could send each byte between two hosts many times.
      stream.abort(
        new BzzzError('PEER_UNREACHABLE', 'cannot relay over a relayed connection', {
          why: 'a connection can pass through only one relay',
        }),
      );
      return;
    }
    const frames = frameStream(stream, { maxBytes: HEADER_BYTES, stepMs: STEP_MS });
    let onward: Stream | undefined;
    try {
      const { way, peer } = decode('relay', headerSchema, await frames.read(), HEADER_BYTES);
      const sender = remotePeer.toString() as PeerId;
      if (way === 'to') onward = await this.#forward(stream, sender, peer);
      await frames.write(OK);
      frames.release();
      if (onward !== undefined) {
        pipe(stream, onward);
        return;
      }
      const ended = new AbortController();
      stream.addEventListener('close', () => ended.abort());
      const connection = asConnection(stream, multiaddr(relayAddress(sender, peer)));
      await this.#components.upgrader.upgradeInbound(connection, { signal: ended.signal });
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE');
      const { code, message } = error;
      this.#deps.log.debug(
        { peer: remotePeer.toString(), code, message },
        'failed to accept a relayed connection',
      );
      frames.abort(error);
      onward?.abort(error);
    }
  }
}

function endsOf(addr: Multiaddr): { readonly relay: PeerId; readonly target: PeerId } | undefined {
  const [relay, circuit, target, ...rest] = addr.getComponents();
  const isRelayed = circuit?.name === 'p2p-circuit' && relay?.code === CODE_P2P;
  if (!isRelayed || target?.code !== CODE_P2P || rest.length > 0) return undefined;
  return { relay: relay.value as PeerId, target: target.value as PeerId };
}

/**
 * Presents a stream as a connection. A connection cannot be half-closed, so when the remote side
 * closes its direction of the stream, this side closes the other direction too.
 */
function asConnection(stream: Stream, remoteAddr: Multiaddr): MultiaddrConnection {
  stream.addEventListener('remoteCloseWrite', () => close(stream));
  return Object.assign(stream, { remoteAddr });
}

/** Pipes two streams into each other, with backpressure. */
function pipe(one: Stream, other: Stream): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    // Pauses or resumes `from` to match the space in `to`. After `drain`, `to` flushes its buffer in
    // a microtask, so the check must wait for that.
    const adjust = (): void =>
      queueMicrotask(() => {
        const isFull = to.writableNeedsDrain || to.writeBufferLength > 0;
        if (isFull && from.readStatus === 'readable') from.pause();
        else if (!isFull && from.readStatus === 'paused') from.resume();
      });
    from.addEventListener('message', ({ data }) => {
      // Check `writeStatus`, because a closing stream's `status` is still `open`.
      if (to.writeStatus !== 'writable') {
        from.abort(new BzzzError('PEER_UNREACHABLE', 'the other host closed the connection'));
      } else if (!to.send(data)) adjust();
    });
    to.addEventListener('drain', adjust);
    from.addEventListener('remoteCloseWrite', () => close(to));
    from.addEventListener('close', () => close(to));
  }
}

function close(stream: Stream): void {
  stream.close({ signal: AbortSignal.timeout(STEP_MS) }).catch((thrown: unknown) => {
    stream.abort(toBzzzError(thrown));
  });
}
