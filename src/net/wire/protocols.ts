/**
 * The names of all protocols and topics. They contain the cluster's tag, so that two clusters on
 * one LAN never talk to each other.
 * @module
 */
import type { CID } from 'multiformats/cid';
import type { ClusterId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { contentCid } from '../../base/codec.ts';

export interface ProtocolNames {
  /** Open to everyone: exchange of rosters. */
  readonly roster: string;
  /** Open to everyone: requests to join. */
  readonly join: string;
  /** Members only: the long-lived message stream. */
  readonly direct: string;
  /** Members only: pieces of large contents. */
  readonly blocks: string;
  /** Members only: connections that a third member passes on. */
  readonly relay: string;
  /**
   * Members only: gossipsub, in the one version in use. gossipsub grants the features of 1.1 and
   * 1.2 to ids of its own alone. The name stays all the same: hosts of 0.1.0 speak no other.
   */
  readonly gossip: string;
  /** Prefix of identify and ping, which are open to everyone. */
  readonly prefix: string;
  /**
   * DNS-SD service name. Its first label has 30 bytes, where RFC 6335 asks for short ones. It
   * stays, because hosts of 0.1.0 look for it.
   */
  readonly mdns: string;
  topic(name: string): string;
}

/** @param tag `RosterView.tag`: base32, 24 characters. */
export function protocolNames(tag: string): ProtocolNames {
  const prefix = `bzzz/${tag}`;
  return {
    prefix,
    roster: `/${prefix}/roster/1.0.0`,
    join: `/${prefix}/join/1.0.0`,
    direct: `/${prefix}/direct/1.0.0`,
    blocks: `/${prefix}/blocks/1`,
    relay: `/${prefix}/relay/1`,
    gossip: `/${prefix}/meshsub/1.2.0`,
    mdns: `_bzzz-${tag}._udp.local`,
    topic: (name) => `/${prefix}/${name}/1`,
  };
}

/** Every member provides this CID in the DHT, so that members find each other there. */
export const rendezvousCid = (clusterId: ClusterId): CID =>
  contentCid(utf8Bytes(`bzzz/rendezvous/1/${clusterId}`));
