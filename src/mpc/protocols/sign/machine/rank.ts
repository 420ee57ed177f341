/**
 * The order in which parties take over as coordinator of a signing session. The proposer comes
 * first, followed by the holders in rendezvous-hash order of the request id. Every party computes
 * the same order, and it varies by request, so no host is always second.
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
