/**
 * Adapts the roster (the cluster's membership log), the members' feature tags and this node's
 * signing key to the interfaces of the election state machine. The machine uses only those
 * interfaces, so the simulator can substitute fakes.
 * @module
 */

import type { ClusterId, PeerId, Term } from '../base/brands.ts';
import type { Direct, Signer } from '../base/ports.ts';
import type { TagSupport } from '../base/tags.ts';
import { type Chain, isCheckpointReached } from '../roster/chain.ts';
import { checkEndorsements } from '../roster/endorsement.ts';
import { assembleEntry, hashBody, openSignature, signBody } from '../roster/entry.ts';
import { checkChange } from '../roster/membership.ts';
import { storedChain } from '../roster/rollback.ts';
import type { ElectionCrypto, RestSupport, RosterFacts } from './machine/types.ts';
import { openVote, signVote } from './machine/vote.ts';

/**
 * Returns a memoized reader of the current roster. It returns the same object until the roster
 * changes, so callers detect a change by identity.
 */
export function rosterFacts(chain: () => Chain): () => RosterFacts {
  let seen: Chain | undefined;
  let facts: RosterFacts | undefined;
  return () => {
    const now = chain();
    if (facts === undefined || now !== seen) {
      seen = now;
      facts = factsOf(now);
    }
    return facts;
  };
}

function factsOf(chain: Chain): RosterFacts {
  const { genesis, membership, view } = chain;
  // A joining host may still have a former voter's entries, whose term would outlast them.
  const isTrusted = isCheckpointReached(chain);
  return {
    epoch: view.epoch,
    term: isTrusted ? view.term : (0 as Term),
    head: view.head,
    voters: isTrusted ? view.voters : [],
    branch: storedChain(chain).rollback?.serial ?? 0,
    members: view.members,
    check(change, invitationId, endorsements) {
      checkChange(membership, genesis.policy, change, invitationId);
      const proposal = { prev: view.head, change, invitationId };
      checkEndorsements(genesis.clusterId, membership, proposal, endorsements);
    },
  };
}

export function restSupport(
  tags: Pick<TagSupport, 'supports'>,
  direct: Pick<Direct, 'connected'>,
): RestSupport {
  const supports = (peer: PeerId): boolean => tags.supports(peer, 'rest/1');
  return { supports, allConnected: () => direct.connected().every(supports) };
}

/**
 * Signs with this node's identity key. Every signature covers the cluster id, so it is invalid in
 * other clusters.
 */
export function createElectionCrypto(clusterId: ClusterId, signer: Signer): ElectionCrypto {
  return {
    signVote: (vote) => signVote(clusterId, signer, vote),
    openVote: (bytes) => openVote(clusterId, bytes),
    signEntry: (body, ballot) => signBody(clusterId, signer, body, ballot),
    openSignature: (body, ballot, bytes) => openSignature(clusterId, body, ballot, bytes),
    hash: (body) => hashBody(clusterId, body),
    assemble: (body, ballot, signatures) =>
      assembleEntry(clusterId, body, ballot, signatures).bytes,
  };
}
