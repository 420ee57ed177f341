/**
 * Adapts kad-dht to the queries that peer discovery needs: find a peer, provide a CID and find its
 * providers. Every query needs an abort signal, because kad-dht may otherwise hang.
 * @module
 */
import type { PeerId as LibPeerId } from '@libp2p/interface';
import type { KadDHT } from '@libp2p/kad-dht';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { BUCKET_SIZE } from '../../dht/kad/kad-internals.ts';
import { idOf } from '../common/connections.ts';
import type { Finder } from './discovery.ts';

/** kad-dht's routing table, which its public type does not expose. */
export interface RoutingTable {
  readonly size: number;
  readonly kb: { toIterable(): Iterable<{ readonly peerId: LibPeerId }> };
  remove(peer: LibPeerId): Promise<void>;
}

export const routingTableOf = (dht: KadDHT): RoutingTable =>
  (dht as unknown as { readonly routingTable: RoutingTable }).routingTable;

/** Whether the routing table lacks a peer although it has room, because no bucket can be full. */
export function isMissingFromTable(dht: KadDHT, peer: PeerId): boolean {
  const { size, kb } = routingTableOf(dht);
  return size < BUCKET_SIZE && ![...kb.toIterable()].some(({ peerId }) => idOf(peerId) === peer);
}

export function finderOf(dht: KadDHT): Finder {
  return {
    size: () => routingTableOf(dht).size,
    async findPeer(peer, options) {
      // Bypass kad-dht's cache, which would return the old address of a member that has moved.
      for await (const event of dht.findPeer(peer, { ...options, useCache: false })) {
        if (event.name === 'FINAL_PEER') return event.peer;
      }
      throw new BzzzError('NOT_FOUND', `no address found for ${peer} in the DHT`, {
        hint: 'start the daemon on that host, and check the connection with `bzzz peers`',
      });
    },
    async provide(cid, options) {
      for await (const event of dht.provide(cid, options)) {
        // Ignore a peer that failed to respond. It gets the provider record when kad-dht reprovides
        // it.
        if (event.name === 'QUERY_ERROR') continue;
      }
    },
    async *findProviders(cid, options) {
      for await (const event of dht.findProviders(cid, options)) {
        if (event.name === 'PROVIDER') yield* event.providers;
      }
    },
  };
}
