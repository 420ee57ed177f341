/**
 * Describes the Kademlia routing table for `bzzz dht peers`.
 * @module
 */
import { peerIdFromString } from '@libp2p/peer-id';
import type { PeerId } from '../base/brands.ts';
import { compareText, sha256 } from '../base/bytes.ts';
import { contactsIn, internalsOf } from '../dht/kad/kad-internals.ts';
import type { Node } from '../node/node.ts';
import type { ContactResponse } from '../schemas/dht-schemas.ts';

/** Returns the length of the common prefix of two peers' Kademlia IDs, in bits. */
function bucketOf(self: PeerId, peer: PeerId): number {
  const [a = [], b = []] = [self, peer].map((id) => [
    ...sha256(peerIdFromString(id).toMultihash().bytes),
  ]);
  const distance = a.map((byte, i) => byte ^ (b[i] ?? 0));
  const at = distance.findIndex((byte) => byte !== 0);
  return 8 * at + Math.clz32(distance[at] ?? 0) - 24;
}

/** Lists the contacts, nearest bucket first. */
export function contactsOf({ network, roster }: Node): readonly ContactResponse[] {
  const known = new Map(network.peers().map((peer) => [peer.peerId, peer]));
  return contactsIn(internalsOf(network.host.services.dht).routingTable)
    .map((contact) => {
      const peerId = contact.toString() as PeerId;
      const { name, addrs = [], connected = false } = known.get(peerId) ?? {};
      const bucket = bucketOf(roster.self, peerId);
      return { peerId, ...(name === undefined ? {} : { name }), bucket, addrs, connected };
    })
    .sort((a, b) => b.bucket - a.bucket || compareText(a.peerId, b.peerId));
}
