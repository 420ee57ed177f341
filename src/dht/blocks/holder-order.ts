/**
 * Placement of large content, by rendezvous hashing over the cluster's members. The content's
 * *holders*, which keep a replica, are the member that stored it and the first min(5, members)
 * members in the hash order. An unreachable member is skipped in favour of the next. All members
 * compute the same order, and when a member leaves, only the content that it held moves.
 *
 * Readers try the members in the same order, so a holder needs a provider record only if it comes
 * after the first {@link SEARCHED_MEMBERS}.
 *
 * Replication is pull-based: a member sends the block list, and the holder fetches the blocks that
 * it lacks. An interrupted transfer can therefore resume from any provider, and each holder
 * controls its own rate. Only content of a single block is pushed along with its list.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { type Ranking, rankPeers } from '../../base/rendezvous.ts';

const HOLDER_RANKING: Ranking = { tag: 'bzzz/blocks/home/1', first: 'smallest' };

/** How many members a reader tries without a provider record. All hosts must try as many. */
export const SEARCHED_MEMBERS = 20;

/** Sorts the members by their priority as holders of the content. Pure. */
export function holderOrder(root: string, members: readonly PeerId[]): readonly PeerId[] {
  return rankPeers(HOLDER_RANKING, utf8Bytes(root), members);
}
