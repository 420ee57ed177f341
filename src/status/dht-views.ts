/**
 * Describes the DHT for `bzzz dht`: the Kademlia routing table, and the replicas of an address.
 * @module
 */
import { peerIdFromString } from '@libp2p/peer-id';
import type { PeerId } from '../base/brands.ts';
import { compareText, sha256 } from '../base/bytes.ts';
import { createPeerRequests } from '../dht/kad/peer-requests.ts';
import { routingTableOf } from '../net/peering/finder.ts';
import type { Node } from '../node/node.ts';
import { addressOf } from '../node/records/content.ts';
import { ReplicaFinder } from '../node/records/replica-finder.ts';
import type { ContactResponse, ReplicasResponse } from '../node/schemas/dht-schemas.ts';
import { parseConcrete } from '../ucxl/parse.ts';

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
  return [...routingTableOf(network.host.services.dht).kb.toIterable()]
    .map((contact) => {
      const peerId = contact.peerId.toString() as PeerId;
      const { name, addrs = [], connected = false } = known.get(peerId) ?? {};
      const bucket = bucketOf(roster.self, peerId);
      return { peerId, ...(name === undefined ? {} : { name }), bucket, addrs, connected };
    })
    .sort((a, b) => b.bucket - a.bucket || compareText(a.peerId, b.peerId));
}

/** Inspection has its own short queue for each peer, so that it cannot crowd out reads and writes. */
const REQUESTS = { requestMs: 3_000, parallel: 2, waiting: 16 };
const finders = new WeakMap<Node, ReplicaFinder>();

function createFinder({ records, network, roster, liveSettings, deps }: Node): ReplicaFinder {
  const { localResults, backends, content, versions, announcements } = records;
  const { dht } = network.host.services;
  return new ReplicaFinder(liveSettings.current, {
    ...localResults.validation,
    self: roster.self,
    members: () => backends.members(),
    connected: () => network.direct.connected(),
    isAnnouncement: (address) => announcements.has(address),
    store: backends.dht,
    requests: createPeerRequests(dht, REQUESTS, { clock: deps.clock, onBusy: () => {} }),
    versions,
    blocks: content.blocks,
    sampleBlocks: content.sampleBlocks,
  });
}

/**
 * @param address an address or a content hash.
 * @throws INVALID_ADDRESS; the errors of `ReplicaFinder.find`.
 */
export function replicasOf(
  node: Node,
  address: string,
  signal: AbortSignal,
): Promise<ReplicasResponse> {
  const finder = finders.get(node) ?? createFinder(node);
  finders.set(node, finder);
  const target = parseConcrete(addressOf(address, node.roster.view.clusterName));
  return finder.find(node.records.resolver.expand(target), signal);
}
