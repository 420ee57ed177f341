/**
 * Small helpers for libp2p peer ids and connections.
 * @module
 */
import type { Connection, PeerId as LibPeerId, Libp2p } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import type { PeerId } from '../../base/brands.ts';

/** The parts of libp2p that a protocol handler needs. */
export type ProtocolHost = Pick<
  Libp2p,
  'handle' | 'unhandle' | 'getConnections' | 'addEventListener' | 'removeEventListener'
>;

/** Converts libp2p's peer id object to a string. */
export const idOf = (peer: LibPeerId): PeerId => peer.toString() as PeerId;

/** The connections to a peer, excluding those that are closing. */
export const openConnections = (host: Pick<Libp2p, 'getConnections'>, peer: PeerId): Connection[] =>
  host.getConnections(peerIdFromString(peer)).filter(({ status }) => status === 'open');
