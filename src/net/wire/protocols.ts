/**
 * The libp2p protocol ids and gossip topic names. Except for the standard ids of ping and gossipsub,
 * each contains the cluster's tag (a short form of its id), so that two clusters on one LAN never
 * talk to each other.
 * @module
 */
import type { CID } from 'multiformats/cid';
import type { ClusterId } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { contentCid } from '../../base/codec.ts';

/** Gossipsub ignores messages and subscriptions on any other topic. */
export const GOSSIP_TOPICS: readonly Topic[] = ['announce', 'channel', 'mpc/session'];

export interface ProtocolNames {
  /** Open to any peer: the exchange of rosters (signed member lists). */
  readonly roster: string;
  /** Open to any peer: join requests. */
  readonly join: string;
  /** Members only: the long-lived message stream. */
  readonly direct: string;
  /** Members only: blocks of large content. */
  readonly blocks: string;
  /** Members only: circuit relay. */
  readonly relay: string;
  /** Members only: gossipsub. The library enables its 1.1 and 1.2 features only for the standard id. */
  readonly gossip: string;
  /** Open to any peer: ping. */
  readonly ping: string;
  /**
   * The prefix of identify, which is open to any peer that knows the tag. The standard id is not
   * served, because the response would tell every scanner the tag, the release and the addresses.
   */
  readonly prefix: string;
  /**
   * The DNS-SD service name. Its first label has 30 bytes, more than RFC 6335 allows. The name
   * cannot change, because the hosts of a mixed cluster must find each other.
   */
  readonly mdns: string;
  topic(name: string): string;
}

/** @param tag the cluster's tag (`RosterView.tag`): 24 base32 characters. */
export function protocolNames(tag: string): ProtocolNames {
  const prefix = `bzzz/${tag}`;
  return {
    prefix,
    roster: `/${prefix}/roster/1.0.0`,
    join: `/${prefix}/join/1.0.0`,
    direct: `/${prefix}/direct/1.0.0`,
    blocks: `/${prefix}/blocks/1`,
    relay: `/${prefix}/relay/1`,
    gossip: '/meshsub/1.2.0',
    ping: '/ipfs/ping/1.0.0',
    mdns: `_bzzz-${tag}._udp.local`,
    topic: (name) => `/${prefix}/${name}/1`,
  };
}

/**
 * The rendezvous key. Every member registers in the DHT as a provider of this CID, so a query for
 * its providers finds the members.
 */
export const rendezvousCid = (clusterId: ClusterId): CID =>
  contentCid(utf8Bytes(`bzzz/rendezvous/1/${clusterId}`));
