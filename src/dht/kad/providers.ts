/**
 * Content routing with kad-dht provider records: announces content and finds the members that have
 * it. A provider record is an unproven claim, so callers must verify the content that they fetch.
 *
 * The library's own functions are unsuitable:
 *
 * - `provide` assumes that every peer stored the record. But ADD_PROVIDER has no response, and
 *   peers silently ignore providers without an address, and records that their datastore rejects.
 *   This module reads each record back.
 * - `findProviders` hangs while the routing table is empty. Here each request has a timeout.
 * - The GET_PROVIDERS handler returns records that expired up to an hour ago
 *   (rpc/handlers/get-providers.ts in kad-dht). This module patches kad-dht to return only known
 *   members with unexpired records.
 *
 * A record is valid for 48 h. kad-dht renews this node's records until `withdraw` is called.
 * @module
 */

import type { Libp2p, PeerId as Libp2pPeerId } from '@libp2p/interface';
import { type KadDHT, MessageType } from '@libp2p/kad-dht';
import { peerIdFromString } from '@libp2p/peer-id';
import type { CID } from 'multiformats/cid';
import type { PeerId } from '../../base/brands.ts';
import { sha256 } from '../../base/bytes.ts';
import { deadline } from '../../base/deadline.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { BoundedQueue } from '../../base/queue.ts';
import type { Counters } from '../counters.ts';
import { quorumSizes } from '../quorum.ts';
import { providableCid } from '../storage/provider-records.ts';
import { fanOut } from './fan-out.ts';
import { BUCKET_SIZE, internalsOf, type KadInternals, NO_PATH } from './kad-internals.ts';

/** The parts of the libp2p node that provider records need. */
export interface ProviderHost extends Pick<Libp2p, 'peerId' | 'getMultiaddrs'> {
  readonly peerStore: Pick<Libp2p['peerStore'], 'has'>;
}

export interface ProvidersDeps {
  readonly self: PeerId;
  /** The cluster's members, including this node once it is admitted. */
  readonly members: () => readonly PeerId[];
  /** Created from `kadInit`. */
  readonly kad: KadDHT;
  readonly host: ProviderHost;
  readonly clock: Clock;
  readonly counters: Counters;
}

/** Times in ms. */
export interface ProvidersOptions {
  /**
   * The replication factor of provider records, including this node. @default LIMITS.replication
   */
  readonly replication?: number;
  /** Timeout of a request to one peer. @default 1000 */
  readonly requestMs?: number;
  /** Timeout of a whole `provide` or `find`. @default 3000 */
  readonly timeoutMs?: number;
}

/** TTL of a provider record (libp2p kad-dht specification, "Content provider records"). */
const TTL_MS = 48 * 3_600_000;
/** Delays before each attempt to read a record back. The peer may still be writing it. */
const READ_BACK_MS = [0, 30, 150, 500];

/** Provider records are stored on the members nearest to the content's hash. */
export class Providers {
  readonly #options: Required<ProvidersOptions>;
  readonly #deps: ProvidersDeps;
  readonly #kad: KadInternals;

  /** @throws INTERNAL if `deps.kad` is an unsupported version of kad-dht. */
  constructor(deps: ProvidersDeps, options: ProvidersOptions = {}) {
    const { replication = LIMITS.replication, requestMs = 1_000, timeoutMs = 3_000 } = options;
    this.#options = { replication, requestMs, timeoutMs };
    this.#deps = deps;
    this.#kad = internalsOf(deps.kad);
    this.#kad.providers.getProviders = (cid) => this.#knownProviders(cid);
  }

  /**
   * Announces that this node has `cid`. Succeeds even if no other member is reachable.
   * @returns the members that store the provider record, including this node.
   * @throws BAD_MESSAGE if `cid` is not a CID with a SHA-256 hash or there are too many provider
   * records; DISK_FAILED.
   */
  async provide(cid: string, signal?: AbortSignal): Promise<readonly PeerId[]> {
    const target = providableCid(cid);
    const { self, members, clock, counters } = this.#deps;
    await this.#kad.providers.addProvider(target, this.#deps.host.peerId);
    const others = quorumSizes(this.#options.replication, members().length).replicas - 1;
    if (others === 0) return [self];
    const limit = deadline(clock, this.#options.timeoutMs, signal);
    try {
      const stored = await fanOut<boolean>({
        peers: this.#nearest(target),
        width: others,
        timeoutMs: this.#options.timeoutMs,
        graceMs: 0,
        clock,
        signal: limit.signal,
        stragglers: 'abort',
        request: (peer, until) => this.#announceTo(peer, target, until),
        counts: (isStored) => isStored,
        decide: (responses) =>
          [...responses.values()].filter((isStored) => isStored).length >= others ? 'done' : 'more',
        onError: () => counters.add('peerError'),
      });
      return [self, ...[...stored].filter(([, isStored]) => isStored).map(([peer]) => peer)];
    } finally {
      limit.end();
    }
  }

  /** Stops announcing content. The records on other members are left to expire. */
  async withdraw(cid: string): Promise<void> {
    await this.#deps.kad.cancelReprovide(providableCid(cid));
  }

  /**
   * Yields the members that announced `cid`, without duplicates, until all peers have responded or
   * the timeout expires.
   * @throws BAD_MESSAGE if `cid` is not a CID with a SHA-256 hash.
   */
  async *find(cid: string, signal?: AbortSignal): AsyncIterable<PeerId> {
    const target = providableCid(cid);
    const { clock, counters } = this.#deps;
    const found = new BoundedQueue<PeerId>(LIMITS.rosterMembers);
    const seen = new Set<PeerId>();
    const take = (providers: readonly Libp2pPeerId[]): void => {
      for (const peer of this.#membersAmong(providers)) {
        if (seen.has(peer)) continue;
        seen.add(peer);
        found.push(peer);
      }
    };
    take(await this.#knownProviders(target));
    const limit = deadline(clock, this.#options.timeoutMs, signal);
    const search = fanOut<void>({
      peers: this.#nearest(target),
      width: this.#options.replication,
      timeoutMs: this.#options.timeoutMs,
      graceMs: 0,
      clock,
      signal: limit.signal,
      stragglers: 'abort',
      request: async (peer, until) => take(await this.#fetchProviders(peer, target, until)),
      counts: () => false,
      decide: () => 'more',
      onError: () => counters.add('peerError'),
    }).then(() => found.close());
    try {
      for await (const item of found) if (item.kind === 'item') yield item.value;
    } finally {
      limit.abort();
      limit.end();
      await search;
    }
  }

  #nearest(cid: CID): readonly PeerId[] {
    const id = sha256(cid.multihash.bytes);
    return this.#membersAmong(
      this.#kad.routingTable.closestPeers(id, { count: BUCKET_SIZE }),
    ).filter((peer) => peer !== this.#deps.self);
  }

  #membersAmong(peers: Iterable<Libp2pPeerId>): readonly PeerId[] {
    const memberSet = new Set(this.#deps.members());
    return [...peers]
      .map((peer) => peer.toString() as PeerId)
      .filter((peer) => memberSet.has(peer));
  }

  /** Returns the locally known providers, both for this node's lookups and for peers' requests. */
  async #knownProviders(cid: CID): Promise<Libp2pPeerId[]> {
    const { members, clock, self } = this.#deps;
    const memberSet = new Set<string>(members());
    const named: Libp2pPeerId[] = [];
    for (const [peer, written] of await this.#kad.providers.loadProviders(cid)) {
      const id = peer.toString();
      if (clock.wallMs() - written.getTime() >= TTL_MS && id !== self) continue;
      const known = memberSet.has(id) || id === self;
      if (known && (await this.#deps.host.peerStore.has(peer))) named.push(peer);
    }
    return named;
  }

  /** Sends the record to a peer. @returns whether the peer has it afterwards. */
  async #announceTo(peer: PeerId, cid: CID, signal: AbortSignal): Promise<boolean> {
    const { peerId } = this.#deps.host;
    const multiaddrs = this.#deps.host.getMultiaddrs().map(({ bytes }) => bytes);
    const provider = { id: peerId.toMultihash().bytes, multiaddrs };
    const message = { type: MessageType.ADD_PROVIDER, key: cid.multihash.bytes };
    await this.#run(signal, async (until) => {
      const outgoing = this.#kad.network.sendMessage(
        peerIdFromString(peer),
        { ...message, providers: [provider] },
        { signal: until, path: NO_PATH },
      );
      for await (const event of outgoing) if (event.name === 'QUERY_ERROR') throw event.error;
    });
    for (const wait of READ_BACK_MS) {
      await pause(this.#deps.clock, wait, signal);
      const readBack = await this.#fetchProviders(peer, cid, signal);
      if (readBack.some((one) => one.equals(peerId))) return true;
    }
    this.#deps.counters.add('falseAck');
    return false;
  }

  async #fetchProviders(
    peer: PeerId,
    cid: CID,
    signal: AbortSignal,
  ): Promise<readonly Libp2pPeerId[]> {
    return this.#run(signal, async (until) => {
      const response = this.#kad.network.sendRequest(
        peerIdFromString(peer),
        { type: MessageType.GET_PROVIDERS, key: cid.multihash.bytes },
        { signal: until, path: NO_PATH },
      );
      for await (const event of response) {
        if (event.name === 'QUERY_ERROR') throw event.error;
        if (event.name === 'PEER_RESPONSE') return event.providers.map(({ id }) => id);
      }
      return [];
    });
  }

  async #run<T>(outer: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const limit = deadline(this.#deps.clock, this.#options.requestMs, outer);
    try {
      return await work(limit.signal);
    } finally {
      limit.end();
    }
  }
}
