/**
 * Sends requests of the kad-dht protocol to individual peers, each with its own time limit. The
 * record store chooses the peers and checks their answers.
 *
 * The library's `put` and `get` are not usable: they wait for every peer, hang while the routing
 * table is empty, and do not report what was refused or stored. Only `walk`, the last resort of a
 * read, uses a query of the library.
 * @module
 */
import type { PeerId as Libp2pPeerId } from '@libp2p/interface';
import { type KadDHT, MessageType, type QueryEvent } from '@libp2p/kad-dht';
import { peerIdFromString } from '@libp2p/peer-id';
import { Libp2pRecord } from '@libp2p/record';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { viewStored } from '../storage/stored-record.ts';
import { RequestSlots } from './request-slots.ts';

/** A peer's answer to a read. The value is unchecked. `rubbish` is a record of another key. */
type Answer =
  | { readonly kind: 'none' }
  | { readonly kind: 'rubbish' }
  | { readonly kind: 'value'; readonly value: Uint8Array };

interface FoundCopy {
  readonly from: PeerId;
  readonly value: Uint8Array;
}

/** A record to be sent to a peer. */
export interface Sent {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** How long this node has had it, in ms. A full store deletes the oldest records. */
  readonly ageMs: number;
}

/** All answers are untrusted. */
export interface PeerRequests {
  /** Number of peers in the routing table. */
  size(): number;
  /** All peers in the routing table. */
  peers(): readonly PeerId[];
  /** The `count` peers nearest to `key`, nearest first (Kademlia paper, section 2.1). */
  closest(key: Uint8Array, count: number): readonly PeerId[];
  /** Resolves when the peer acknowledges the record. Only `fetch` shows whether it stored it. */
  store(peer: PeerId, record: Sent, signal: AbortSignal): Promise<void>;
  fetch(peer: PeerId, key: Uint8Array, signal: AbortSignal): Promise<Answer>;
  /**
   * Searches for copies at peers that other peers name, until none is left or `signal` aborts.
   * Never throws. As in every Kademlia query, each peer must be nearer to the key than the one that
   * named it. The search can therefore miss copies that lie farther away.
   */
  walk(key: Uint8Array, signal: AbortSignal): AsyncIterable<FoundCopy>;
}

export interface PeerRequestOptions {
  /** Time limit of one request. */
  readonly requestMs: number;
  /** Most requests that run at one peer. More would only slow each other down. */
  readonly parallel: number;
  /** Most requests that wait for one peer. Further ones fail. */
  readonly waiting: number;
}

interface Handler {
  handle(peer: Libp2pPeerId, message: unknown): Promise<unknown>;
}

interface Writes {
  /** Runs a write, whose sender and age the guard then knows. */
  sentBy<T>(peer: PeerId, work: () => T, ageMs: number): T;
  /** Called with the error of each write that failed. */
  refused(peer: PeerId, thrown: unknown): void;
}

/**
 * Makes kad-dht attribute each write to the peer that sent it.
 * @throws INTERNAL if `dht` is of another version than this code was written for.
 */
export function attributeWrites(dht: KadDHT, { sentBy, refused }: Writes): void {
  const { handlers } = insideOf(dht).rpc;
  const stored = handlers[MessageType.PUT_VALUE];
  assert(stored !== undefined, 'this kad-dht takes values');
  handlers[MessageType.PUT_VALUE] = {
    async handle(peer, message) {
      const from = peer.toString() as PeerId;
      try {
        return await sentBy(from, () => stored.handle(peer, message), ageIn(message));
      } catch (thrown) {
        refused(from, thrown);
        throw thrown;
      }
    },
  };
}

/**
 * The age that the sender states, or 0 if the field contains something else. A peer gains nothing
 * by a false age: at best, its record counts as new.
 */
function ageIn(message: unknown): number {
  const { record } = message as { readonly record?: Uint8Array };
  const ageMs = (record && viewStored(record)?.arrivedMs) ?? 0;
  return ageMs > 0 && ageMs <= MAX_AGE_MS ? ageMs : 0;
}

/**
 * Members of the class behind the `KadDHT` interface that the interface does not have. The version
 * of the library is pinned, and a test checks that they exist.
 */
interface KadInside {
  readonly routingTable: {
    readonly size: number;
    closestPeers(kadId: Uint8Array, options: { count: number }): Iterable<Libp2pPeerId>;
  };
  readonly rpc: {
    readonly handlers: Record<string, Handler>;
  };
  readonly network: {
    sendRequest(
      to: Libp2pPeerId,
      message: { type: MessageType; key: Uint8Array; record?: Uint8Array },
      options: { signal: AbortSignal; path: typeof NO_PATH },
    ): AsyncIterable<QueryEvent>;
  };
}

/** Ten years. Larger numbers are dates in ms since 1970. */
const MAX_AGE_MS = 10 * 365 * 24 * 3_600_000;
/** Any identifier: the library lists peers only by their distance from one. */
const NOWHERE = new Uint8Array(32);
/** The library wants the path of a query, and these requests belong to none. */
const NO_PATH = { index: -1, queued: 0, running: 0, total: 0 } as const;

/** @throws INTERNAL if `dht` is of another version than this code was written for. */
export function createPeerRequests(
  dht: KadDHT,
  options: PeerRequestOptions,
  deps: { readonly clock: Clock; readonly onBusy: () => void },
): PeerRequests {
  const inside = insideOf(dht);
  // Each peer has its own slots, so that a slow one does not delay requests to others.
  const slotsByPeer = new Map<PeerId, RequestSlots>();
  const slotsOf = (peer: PeerId): RequestSlots => {
    const slots =
      slotsByPeer.get(peer) ?? new RequestSlots(options.parallel, options.waiting, deps.onBusy);
    slotsByPeer.set(peer, slots);
    return slots;
  };

  const send = async (
    peer: PeerId,
    message: { type: MessageType; key: Uint8Array; record?: Uint8Array },
    outer: AbortSignal,
  ): Promise<Libp2pRecord | undefined> =>
    slotsOf(peer).run(outer, async () => {
      const limit = deadline(deps.clock, options.requestMs, outer);
      try {
        const path = NO_PATH;
        const to = peerIdFromString(peer);
        for await (const event of inside.network.sendRequest(to, message, {
          signal: limit.signal,
          path,
        })) {
          if (event.name === 'QUERY_ERROR') throw unreachable(peer, event.error);
          if (event.name === 'PEER_RESPONSE') return recordOf(event.record);
        }
        throw unreachable(peer, undefined);
      } finally {
        limit.end();
      }
    });

  return {
    size: () => inside.routingTable.size,
    peers() {
      const count = inside.routingTable.size;
      const all = inside.routingTable.closestPeers(NOWHERE, { count });
      return [...all].map((peer) => peer.toString() as PeerId);
    },
    closest(key, count) {
      const peers = inside.routingTable.closestPeers(sha256(key), { count });
      return [...peers].map((peer) => peer.toString() as PeerId);
    },
    async store(peer, { key, value, ageMs }, signal) {
      // Contains an age instead of a date, so that clocks may differ. Older versions ignore it.
      const record = new Libp2pRecord(key, value, new Date(ageMs)).serialize();
      const echo = await send(peer, { type: MessageType.PUT_VALUE, key, record }, signal);
      if (echo !== undefined && equalBytes(echo.value, value)) return;
      throw new BzzzError('PEER_UNREACHABLE', `${peer} did not confirm the record`);
    },
    async fetch(peer, key, signal) {
      const record = await send(peer, { type: MessageType.GET_VALUE, key }, signal);
      if (record === undefined) return { kind: 'none' };
      if (!equalBytes(record.key, key)) return { kind: 'rubbish' };
      return { kind: 'value', value: new Uint8Array(record.value) };
    },
    async *walk(key, signal) {
      if (inside.routingTable.size === 0) return;
      try {
        for await (const event of dht.get(key, { signal })) {
          if (event.name !== 'PEER_RESPONSE' || event.record === undefined) continue;
          if (!equalBytes(event.record.key, key)) continue;
          const from = event.from.toString() as PeerId;
          yield { from, value: new Uint8Array(event.record.value) };
        }
      } catch {
        // The query ended early: the time is up, or the library failed to correct a peer's copy.
        // The copies that were found are valid all the same.
      }
    },
  };
}

function insideOf(dht: KadDHT): KadInside {
  const inside = dht as unknown as Partial<KadInside>;
  const { routingTable, network, rpc } = inside;
  assert(
    typeof routingTable?.closestPeers === 'function' &&
      typeof network?.sendRequest === 'function' &&
      typeof rpc?.handlers === 'object',
    'this kad-dht has a routing table, a network and handlers',
  );
  return { routingTable, network, rpc };
}

/** Converts the library's plain object. Only key and value are used. */
function recordOf(
  record: { readonly key: Uint8Array; readonly value: Uint8Array } | undefined,
): Libp2pRecord | undefined {
  return record && new Libp2pRecord(record.key, record.value, new Date(0));
}

const unreachable = (peer: PeerId, cause: unknown): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} did not answer a record request`, { cause });
