/**
 * Signed votes. Unlike in plain Raft, votes are signed, so a majority of them forms a certificate
 * that proves who was elected. A vote names a term and an epoch, the version of the membership log
 * that determines who may vote. Two votes by one voter for different candidates in the same term
 * and epoch prove equivocation.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { check, decode, encode, field } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import type { Vote } from './types.ts';

/** A verified vote with its voter. */
export type OpenedVote = Vote & { readonly voter: PeerId };

const schema = z.strictObject({
  // There is no election in term 0.
  term: field.term.refine((term) => term >= 1, { message: 'expected at least 1' }),
  epoch: field.epoch,
  candidate: field.peerId,
});

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/vote/1`;

/**
 * Signs this node's vote, which must already be on disk (invariant E3 in src/INVARIANTS.md).
 * @throws BAD_MESSAGE if the term is below 1 or the candidate is not a peer id.
 */
export function signVote(clusterId: ClusterId, signer: Signer, vote: Vote): Uint8Array {
  const { term, epoch, candidate } = check('vote', schema, vote);
  return signer.seal(domain(clusterId), encode({ term, epoch, candidate }));
}

/**
 * Verifies and decodes a vote.
 * @throws BAD_MESSAGE if it is too large, malformed, or not signed as a vote of this cluster.
 */
export function openVote(clusterId: ClusterId, bytes: Uint8Array): OpenedVote {
  if (bytes.length > LIMITS.voteBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `vote is too large (${bytes.length} bytes, limit ${LIMITS.voteBytes})`,
    );
  }
  const { signer, payload } = openEnvelope(domain(clusterId), bytes);
  return { ...decode('vote', schema, payload, LIMITS.voteBytes), voter: signer };
}
