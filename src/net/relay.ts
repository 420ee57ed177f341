/**
 * Connects two members that cannot dial each other, as when each is behind a firewall or an address
 * translation. A third, connected to both, passes the bytes on. It cannot read them, because Noise
 * runs between the two ends; every protocol then works as on any other connection.
 *
 * ```
 * ada  ── to: cyd ──►  ben  ── from: ada ──►  cyd
 *      ◄───── ok ────       ◄────── ok ──────
 *      ◄════════ a libp2p connection ════════►
 * ```
 *
 * An address such as `/p2p/BEN/p2p-circuit/p2p/CYD` stands for that. libp2p knows the form, and
 * does not take the connection for a direct one.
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
import type { Logger } from '../base/ports.ts';
import type { TagSupport } from '../base/tags.ts';
import type { Announcer } from './announcer.ts';
import type { Gate, RegistrarLike } from './members/gate.ts';
import type { Peering } from './peering/peering.ts';
import { frameStream } from './wire/frames.ts';

export interface RelayDeps {
  readonly gate: Pick<Gate, 'guard'>;
  readonly log: Logger;
}

/** The parts of libp2p that a relay uses. */
interface Components {
  readonly registrar: RegistrarLike & { unhandle(protocol: string): Promise<void> };
  readonly upgrader: Upgrader;
  readonly connectionManager: { getConnections(peer: LibPeerId): Connection[] };
}

type Dial = Parameters<Transport['dial']>[1];

export const wordSchema = wireObject({ way: z.enum(['to', 'from']), peer: field.peerId });
type Word = z.infer<typeof wordSchema>;

const WORD_BYTES = 256;
const OK = new Uint8Array([1]);
const STEP_MS = 3_000;
/** Relayed connections over one direct connection, in each direction. */
const STREAMS = 64;
/** Of these, from one member to one other: the old one may still be open when the next comes. */
const STREAMS_OF_ONE = 2;
/** What one end may send ahead of the other. yamux allows 16 MiB, and libp2p keeps 4 at most. */
const WINDOW_BYTES = 1_048_576;

/** The address of `target` by way of `relay`. */
const detour = (relay: PeerId, target: PeerId): string => `/p2p/${relay}/p2p-circuit/p2p/${target}`;

/** What a host knows of the others. */
interface Knowledge {
  readonly announcer: Pick<Announcer, 'latest'>;
  readonly tags: Pick<TagSupport, 'supports'>;
  /** Which members this host itself reaches by way of others alone. */
  readonly peering: Pick<Peering, 'relayed'>;
}

/** Addresses of a live member by way of connected ones; none where a version cannot do it. */
export function detoursTo(
  target: PeerId,
  connected: readonly PeerId[],
  { announcer, tags, peering }: Knowledge,
): readonly string[] {
  const canRelay = (peer: PeerId): boolean => tags.supports(peer, 'relay/1');
  if (announcer.latest(target)?.fresh !== true || !canRelay(target)) return [];
  const behind = new Set(peering.relayed());
  const relays = connected.filter((p) => p !== target && canRelay(p) && !behind.has(p));
  return relays.map((relay) => detour(relay, target));
}

/** Makes the transport for `createLibp2p`, which also passes on the connections of others. */
export const relayTransport =
  (protocol: string, deps: RelayDeps) =>
  (components: Components): Transport =>
    new Relay(protocol, deps, components) as unknown as Transport;

/** libp2p starts and stops it. */
class Relay {
  readonly [Symbol.toStringTag] = 'bzzz/relay';
  readonly #protocol: string;
  readonly #deps: RelayDeps;
  readonly #components: Components;
  /** Streams of one member to another that this host passes on, by both ids. */
  readonly #passing = new Map<string, number>();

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
    throw new BzzzError('INTERNAL', 'nobody listens on a relayed address');
  }

  dialFilter(addrs: Multiaddr[]): Multiaddr[] {
    return addrs.filter((addr) => endsOf(addr) !== undefined);
  }

  async dial(addr: Multiaddr, options: Dial): Promise<Connection> {
    const ends = endsOf(addr);
    if (ends === undefined) {
      throw new BzzzError('INVALID_ADDRESS', `${addr} does not lead over another host`, {
        why: 'expected /p2p/HOST-BETWEEN/p2p-circuit/p2p/HOST',
      });
    }
    const word: Word = { way: 'to', peer: ends.target };
    const stream = await this.#ask(peerIdFromString(ends.relay), word, options.signal);
    try {
      return await options.upgrader.upgradeOutbound(asConnection(stream, addr), options);
    } catch (thrown) {
      stream.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  /** @returns a stream on which the bytes of the other end follow. */
  async #ask(peer: LibPeerId, word: Word, signal?: AbortSignal): Promise<Stream> {
    const open = this.#components.connectionManager.getConnections(peer);
    const connection = open.find(({ status, direct }) => status === 'open' && direct);
    if (connection === undefined) {
      throw new BzzzError('PEER_UNREACHABLE', `${peer} is not connected`);
    }
    const limit = AbortSignal.any([AbortSignal.timeout(STEP_MS), ...(signal ? [signal] : [])]);
    const stream = await connection.newStream(this.#protocol, { signal: limit });
    const frames = frameStream(stream, { maxBytes: WORD_BYTES, stepMs: STEP_MS });
    try {
      await frames.write(encode(word));
      await frames.read();
      frames.release();
      return stream;
    } catch (thrown) {
      frames.abort(toBzzzError(thrown));
      throw thrown;
    }
  }

  /** @throws BUSY: one member alone could take up all streams to another. */
  #onward(stream: Stream, sender: PeerId, target: PeerId): Promise<Stream> {
    const way = `${sender} ${target}`;
    const count = this.#passing.get(way) ?? 0;
    if (count >= STREAMS_OF_ONE)
      throw new BzzzError('BUSY', `${sender} has ${count} streams over this host already`);
    this.#passing.set(way, count + 1);
    stream.addEventListener('close', () => {
      const left = (this.#passing.get(way) ?? 1) - 1;
      if (left > 0) this.#passing.set(way, left);
      else this.#passing.delete(way);
    });
    return this.#ask(peerIdFromString(target), { way: 'from', peer: sender });
  }

  async #serve(stream: Stream, { remotePeer, direct }: Connection): Promise<void> {
    if (!direct) {
      // Detours on detours would pass between two hosts many times for each byte that is sent.
      stream.abort(
        new BzzzError(
          'PEER_UNREACHABLE',
          'the host that should pass data on is itself behind another one',
          {
            why: 'this connection passes through another host already',
          },
        ),
      );
      return;
    }
    const frames = frameStream(stream, { maxBytes: WORD_BYTES, stepMs: STEP_MS });
    let onward: Stream | undefined;
    try {
      const { way, peer } = decode('relay', wordSchema, await frames.read(), WORD_BYTES);
      const sender = remotePeer.toString() as PeerId;
      if (way === 'to') onward = await this.#onward(stream, sender, peer);
      await frames.write(OK);
      frames.release();
      if (onward !== undefined) {
        join(stream, onward);
        return;
      }
      const ended = new AbortController();
      stream.addEventListener('close', () => ended.abort());
      const connection = asConnection(stream, multiaddr(detour(sender, peer)));
      await this.#components.upgrader.upgradeInbound(connection, { signal: ended.signal });
    } catch (thrown) {
      const error = toBzzzError(thrown, 'PEER_UNREACHABLE');
      const { code, message } = error;
      this.#deps.log.debug({ peer: remotePeer.toString(), code, message }, 'relayed nothing');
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

/** libp2p's connections close as a whole, streams at each end. */
function asConnection(stream: Stream, remoteAddr: Multiaddr): MultiaddrConnection {
  stream.addEventListener('remoteCloseWrite', () => close(stream));
  return Object.assign(stream, { remoteAddr });
}

/** Passes on what comes on either stream, as fast as the other one takes it. */
function join(one: Stream, other: Stream): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    Reflect.set(from, 'maxStreamWindowSize', WINDOW_BYTES);
    // A moment later, because `resume` first passes on what waits, and then asks for more.
    const adjust = (): void =>
      queueMicrotask(() => {
        const isFull = to.writableNeedsDrain || to.writeBufferLength > 0;
        if (isFull && from.readStatus === 'readable') from.pause();
        else if (!isFull && from.readStatus === 'paused') from.resume();
      });
    from.addEventListener('message', ({ data }) => {
      // While it is being closed, the status of a stream is still `open`.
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
