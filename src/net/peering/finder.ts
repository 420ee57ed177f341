/**
 * Adapts kad-dht to the queries that peer discovery needs: find a peer, provide a CID and find its
 * providers. Every query needs an abort signal, because kad-dht may otherwise hang.
 * @module
 */
import type { KadDHT } from '@libp2p/kad-dht';
import { peerIdFromString } from '@libp2p/peer-id';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { contactsIn, internalsOf } from '../../dht/kad/kad-internals.ts';
import { idOf } from '../common/connections.ts';
import type { Finder } from './discovery.ts';

/** Timeout for pinging a member and adding it to the routing table. */
const ADD_TIMEOUT_MS = 2_000;

/**
 * Adds the connected members that the routing table lacks. kad-dht pings each one first, so call
 * this periodically. The table has room for the largest roster, because every full bucket splits,
 * up to 64 buckets of 20.
 *
 * kad-dht itself ignores a new connection unless the peer store has an address for the peer. An
 * inbound connection leaves none there until identify has reported one.
 */
export function addMissingContacts(dht: KadDHT, members: readonly PeerId[]): void {
  const table = internalsOf(dht).routingTable;
  const known = new Set(contactsIn(table).map(idOf));
  for (const peer of members) {
    if (known.has(peer)) continue;
    table.queueRoutingTableUpdate(peerIdFromString(peer), { activeTimeout: ADD_TIMEOUT_MS });
  }
}

/**
 * Removes the contacts that are not members. kad-dht keeps a contact after it has disconnected, and
 * adds any peer that is named in a response and answers a ping, so call this periodically.
 */
export async function retainContacts(
  dht: KadDHT,
  isMember: (peer: PeerId) => boolean,
): Promise<void> {
  const table = internalsOf(dht).routingTable;
  for (const peerId of contactsIn(table)) {
    if (!isMember(idOf(peerId))) await table.remove(peerId);
  }
}

export function finderOf(dht: KadDHT): Finder {
  return {
    size: () => internalsOf(dht).routingTable.size,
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
