/**
 * Sends kad-dht RPCs to individual peers, each with its own timeout. The record store chooses the
 * peers and validates their responses.
 *
 * The library's `put` and `get` are unsuitable: they wait for every peer, hang while the routing
 * table is empty, and do not report who stored or rejected a record. Only `walk`, the last resort
 * of a read, uses the library's iterative query.
 * @module
 */

import { type KadDHT, MessageType } from '@libp2p/kad-dht';
import { peerIdFromString } from '@libp2p/peer-id';
import { Libp2pRecord } from '@libp2p/record';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { viewStored } from '../storage/stored-record.ts';
import { contactsIn, internalsOf, NO_PATH } from './kad-internals.ts';
import { RequestLimiter } from './request-limiter.ts';

/**
 * A peer's response to a read. The value is not validated yet. `invalid` means a record with the
 * wrong key.
 */
type FetchResponse =
  | { readonly kind: 'none' }
  | { readonly kind: 'invalid' }
  | { readonly kind: 'value'; readonly value: Uint8Array };

interface FoundReplica {
  readonly from: PeerId;
  readonly value: Uint8Array;
}

/** A record to send to a peer. */
export interface OutgoingRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** How long this node has had the record, in ms. A full store evicts the oldest records. */
  readonly ageMs: number;
}

/** All responses are untrusted. `extraMs` extends the timeout of a request. */
export interface PeerRequests {
  /** Number of peers in the routing table. */
  size(): number;
  /** All peers in the routing table. */
  peers(): readonly PeerId[];
  /** The `count` peers nearest to `key`, nearest first (Kademlia paper, section 2.1). */
  closest(key: Uint8Array, count: number): readonly PeerId[];
  /**
   * Resolves when the peer acknowledges the record. That does not prove that the record was stored;
   * only `fetch` can.
   */
  store(peer: PeerId, record: OutgoingRecord, signal: AbortSignal, extraMs?: number): Promise<void>;
  fetch(
    peer: PeerId,
    key: Uint8Array,
    signal: AbortSignal,
    extraMs?: number,
  ): Promise<FetchResponse>;
  /**
   * Looks for replicas with an iterative Kademlia query, until no peers are left or `signal`
   * aborts. Each hop must get nearer to the key, so the query can miss replicas that are farther
   * away. Never throws.
   */
  walk(key: Uint8Array, signal: AbortSignal): AsyncIterable<FoundReplica>;
}

export interface PeerRequestOptions {
  /** Timeout of one request. */
  readonly requestMs: number;
  /** Maximum concurrent requests per peer. More would only slow each other down. */
  readonly parallel: number;
  /** Maximum queued requests per peer. Further requests fail. */
  readonly waiting: number;
}

interface WriteHooks {
  /** Runs a write in a context that tells the datastore its sender and age. */
  sentBy<T>(peer: PeerId, work: () => T, ageMs: number): T;
  /** Called with the error of each failed write. */
  refused(peer: PeerId, thrown: unknown): void;
}

/**
 * Patches kad-dht to attribute each write to the peer that sent it, and to leave the comparison with
 * the stored value to the datastore.
 * @throws INTERNAL if `dht` is an unsupported version of kad-dht.
 */
export function attributeWrites(dht: KadDHT, { sentBy, refused }: WriteHooks): void {
  const { handlers } = internalsOf(dht).rpc;
  // With selectors, the handler would validate the stored value again, and fail the request if that
  // contains the new one. Such a write must count as acknowledged, and the datastore merges it.
  const stored: typeof handlers.PUT_VALUE = Object.create(handlers.PUT_VALUE, {
    selectors: { value: {} },
  });
  handlers.PUT_VALUE = {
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
 * A value of the otherwise unused field `clusterLevel`, which marks a read that is not part of an
 * iterative query.
 */
const RECORD_ONLY = 1;

/**
 * Patches kad-dht to answer a marked read with the record alone. By default every response also
 * lists 20 peers with their addresses. Both sides look each of them up in their peer stores, which
 * in a large cluster costs several times as much as the read.
 * @throws INTERNAL if `dht` is an unsupported version of kad-dht.
 */
export function omitPeersFromReads(dht: KadDHT): void {
  const { handlers } = internalsOf(dht).rpc;
  const full = handlers.GET_VALUE;
  const peerRouting = { getClosestPeersOffline: async () => [] };
  const recordOnly: typeof full = Object.create(full, { peerRouting: { value: peerRouting } });
  handlers.GET_VALUE = {
    handle(peer, message) {
      const { clusterLevel } = message as { readonly clusterLevel?: number };
      return (clusterLevel === RECORD_ONLY ? recordOnly : full).handle(peer, message);
    },
  };
}

/**
 * Returns the age that the sender put in the record's time field (see `store`), or 0 if the field
 * holds something else. The age is never negative, so a false age cannot make a record outlast a
 * new one. If the age is above 0, a record that names no writer is charged to a shared quota instead
 * of the sender's.
 */
function ageIn(message: unknown): number {
  const { record } = message as { readonly record?: Uint8Array };
  const ageMs = (record && viewStored(record)?.arrivedMs) ?? 0;
  return ageMs > 0 && ageMs <= MAX_AGE_MS ? ageMs : 0;
}

/** Ten years. A larger value in the time field is a Unix timestamp, not an age. */
export const MAX_AGE_MS = 10 * 365 * 24 * 3_600_000;

/** @throws INTERNAL if `dht` is an unsupported version of kad-dht. */
export function createPeerRequests(
  dht: KadDHT,
  options: PeerRequestOptions,
  deps: { readonly clock: Clock; readonly onBusy: () => void },
): PeerRequests {
  const internals = internalsOf(dht);
  // Each peer has its own limiter, so that a slow peer does not delay requests to others.
  const limiters = new Map<PeerId, RequestLimiter>();
  const limiterOf = (peer: PeerId): RequestLimiter => {
    return limiters.getOrInsertComputed(
      peer,
      () => new RequestLimiter(options.parallel, options.waiting, deps.onBusy),
    );
  };

  // The library has its own timeout of 0.5 to 2 s, which it derives from earlier requests.
  const untimed: typeof internals.network = Object.create(internals.network, {
    timeout: {
      value: { getTimeoutSignal: ({ signal }: { signal: AbortSignal }) => signal, cleanUp() {} },
    },
  });

  const send = async (
    peer: PeerId,
    message: { type: MessageType; key: Uint8Array; record?: Uint8Array; clusterLevel?: number },
    outer: AbortSignal,
    extraMs = 0,
  ): Promise<Libp2pRecord | undefined> =>
    limiterOf(peer).run(outer, async () => {
      const limit = deadline(deps.clock, options.requestMs + extraMs, outer);
      const network = extraMs > 0 ? untimed : internals.network;
      try {
        const path = NO_PATH;
        const to = peerIdFromString(peer);
        for await (const event of network.sendRequest(to, message, {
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
    size: () => internals.routingTable.size,
    peers: () => contactsIn(internals.routingTable).map((peer) => peer.toString() as PeerId),
    closest(key, count) {
      const peers = internals.routingTable.closestPeers(sha256(key), { count });
      return [...peers].map((peer) => peer.toString() as PeerId);
    },
    async store(peer, { key, value, ageMs }, signal, extraMs) {
      // The time field holds an age instead of a date, so clock skew does not matter.
      const record = new Libp2pRecord(key, value, new Date(ageMs)).serialize();
      const echo = await send(peer, { type: MessageType.PUT_VALUE, key, record }, signal, extraMs);
      if (echo !== undefined && equalBytes(echo.value, value)) return;
      throw new BzzzError('PEER_UNREACHABLE', `${peer} did not acknowledge the record`);
    },
    async fetch(peer, key, signal, extraMs) {
      const request = { type: MessageType.GET_VALUE, key, clusterLevel: RECORD_ONLY };
      const record = await send(peer, request, signal, extraMs);
      if (record === undefined) return { kind: 'none' };
      if (!equalBytes(record.key, key)) return { kind: 'invalid' };
      return { kind: 'value', value: new Uint8Array(record.value) };
    },
    async *walk(key, signal) {
      if (internals.routingTable.size === 0) return;
      try {
        for await (const event of dht.get(key, { signal })) {
          if (event.name !== 'PEER_RESPONSE' || event.record === undefined) continue;
          if (!equalBytes(event.record.key, key)) continue;
          const from = event.from.toString() as PeerId;
          yield { from, value: new Uint8Array(event.record.value) };
        }
      } catch {
        // The query timed out, or kad-dht failed in its own read repair. The replicas found so far
        // are still usable.
      }
    },
  };
}

/** Converts the library's plain object. Only key and value are used. */
function recordOf(
  record: { readonly key: Uint8Array; readonly value: Uint8Array } | undefined,
): Libp2pRecord | undefined {
  return record && new Libp2pRecord(record.key, record.value, new Date(0));
}

const unreachable = (peer: PeerId, cause: unknown): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} did not respond to a record request`, { cause });
