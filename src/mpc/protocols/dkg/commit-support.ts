/**
 * Requires the commitment round (machine/commit.ts) for a new decryption key. A flag in the signed
 * proposal requests it, because stored certificates can describe keys that were generated without.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { isDecryptionSuite } from '../../../threshold/suite-names.ts';
import { hasFlag, importsPrivateKey, withFlag } from '../../proposal.ts';
import type { KeygenProposal } from '../../types.ts';

const omitsRound = (proposal: KeygenProposal): boolean =>
  isDecryptionSuite(proposal.suite) && !hasFlag(proposal, 'commit') && !importsPrivateKey(proposal);

/** Requests the round if the proposal generates a decryption key. */
export const withCommitRound = (proposal: KeygenProposal): KeygenProposal =>
  omitsRound(proposal) ? withFlag(proposal, 'commit') : proposal;

/** @throws SESSION_FAILED if a peer's proposal omits the round. */
export function checkCommitRound(proposal: KeygenProposal): void {
  if (!omitsRound(proposal)) return;
  throw new BzzzError(
    'SESSION_FAILED',
    `the proposal for key ${proposal.name} omits the commitment round`,
  );
}
