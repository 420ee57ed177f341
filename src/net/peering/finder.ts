/**
 * Discovery's queries to kad-dht: find a peer, provide a CID, find its providers. Every query must
 * end with its signal, because kad-dht's own may hang.
 * @module
 */
import type { PeerId as LibPeerId } from '@libp2p/interface';
import type { KadDHT } from '@libp2p/kad-dht';
import { BzzzError } from '../../base/errors.ts';
import type { Finder } from './discovery.ts';

/** kad-dht's routing table, which its public type does not declare. */
export interface Table {
  readonly size: number;
  remove(peer: LibPeerId): Promise<void>;
}

export const tableOf = (dht: KadDHT): Table =>
  (dht as unknown as { readonly routingTable: Table }).routingTable;

/** Implements {@link Finder} with kad-dht. */
export function finderOf(dht: KadDHT): Finder {
  return {
    size: () => tableOf(dht).size,
    async findPeer(peer, options) {
      // Its own list of peers has the address of a member that moved, and would answer first.
      for await (const event of dht.findPeer(peer, { ...options, useCache: false })) {
        if (event.name === 'FINAL_PEER') return event.peer;
      }
      throw new BzzzError('NOT_FOUND', `no host knows an address of ${peer} (DHT)`, {
        hint: 'start its daemon; `bzzz peers` shows who is connected',
      });
    },
    async provide(cid, options) {
      for await (const event of dht.provide(cid, options)) {
        // One peer did not answer. It is asked again when the record is provided again.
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
