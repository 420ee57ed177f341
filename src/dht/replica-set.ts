/**
 * Computes a record's *replica set*: the r members whose Kademlia IDs are nearest to its key by XOR
 * distance (Maymounkov and Mazieres, 2002, section 2.1). Pure.
 *
 * Unreachable members stay in the set. Any two majorities of the set therefore intersect, so a read
 * that reaches a majority cannot miss the newest value.
 * @module
 */
import { peerIdFromString } from '@libp2p/peer-id';
import { BoundedMap } from '../base/bounded-map.ts';
import type { PeerId } from '../base/brands.ts';
import { compareBytes, sha256 } from '../base/bytes.ts';
import { type Ranking, rankPeers } from '../base/rendezvous.ts';

/** Returns the `count` peers nearest to `key`, nearest first. */
export function nearest(
  key: Uint8Array,
  peers: readonly PeerId[],
  count = peers.length,
): readonly PeerId[] {
  const target = sha256(key);
  return peers
    .map((peer) => ({ peer, distance: xor(target, kadIdOf(peer)) }))
    .sort((a, b) => compareBytes(a.distance, b.distance))
    .slice(0, count)
    .map(({ peer }) => peer);
}

/**
 * A fast form of {@link nearest}, for many keys. It compares only the first 32 bits of the Kademlia
 * IDs, so hosts that agree in all of those may both count as holders.
 * @returns a function that takes those bits of a key's ID, and tells whether `host` is among the
 * `count` nearest of `peers`.
 */
export function holderTest(
  host: PeerId,
  peers: readonly PeerId[],
  count: number,
): (position: number) => boolean {
  if (!peers.includes(host)) return () => false;
  if (peers.length <= count) return () => true;
  const startOf = (peer: PeerId): number => Buffer.from(kadIdOf(peer)).readInt32BE();
  const [own, all] = [startOf(host), peers.map(startOf)];
  return (position) => {
    const distance = (own ^ position) >>> 0;
    let nearer = 0;
    for (const other of all) {
      if ((other ^ position) >>> 0 < distance && ++nearer === count) return false;
    }
    return true;
  };
}

const REPAIRERS: Ranking = { tag: 'bzzz/repair/1', first: 'greatest' };

/** Sorts `peers` into the order in which they try to repair the record, by rendezvous hashing. */
export function repairOrder(key: Uint8Array, peers: readonly PeerId[]): readonly PeerId[] {
  return rankPeers(REPAIRERS, key, peers);
}

/** Caches Kademlia IDs. It has room for several times the maximum number of members. */
const identifiers = new BoundedMap<PeerId, Uint8Array>(1_024);

/** Returns a peer's ID as kad-dht computes it: the hash of the peer id's multihash. */
function kadIdOf(peer: PeerId): Uint8Array {
  const known = identifiers.get(peer);
  if (known !== undefined) return known;
  const id = sha256(peerIdFromString(peer).toMultihash().bytes);
  identifiers.set(peer, id);
  return id;
}

function xor(a: Uint8Array, b: Uint8Array): Uint8Array {
  return a.map((byte, i) => byte ^ (b[i] ?? 0));
}
