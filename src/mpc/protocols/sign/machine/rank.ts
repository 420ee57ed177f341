/**
 * The order in which hosts take over as coordinator of a signing session. The host that proposed
 * the session comes first. The holders of the key's shares follow, ordered by rendezvous hashing on
 * the first item's request id. Every host computes the same order, and the order varies by request, so no host
 * is always second.
 * @module
 */
import type { PeerId, RequestId } from '../../../../base/brands.ts';
import { utf8Bytes } from '../../../../base/bytes.ts';
import { type Ranking, rankPeers } from '../../../../base/rendezvous.ts';

const TAKEOVER_RANKING: Ranking = { tag: 'bzzz/sign/rank/1', first: 'smallest' };

/** Returns the holders other than the proposer, in takeover order. */
export function rankHolders(
  requestId: RequestId,
  proposer: PeerId,
  holders: Iterable<PeerId>,
): readonly PeerId[] {
  const others = [...holders].filter((peer) => peer !== proposer);
  return rankPeers(TAKEOVER_RANKING, utf8Bytes(requestId), others);
}
