/**
 * Builds a {@link FrostSuite}, which is the cryptographic interface that the protocol state machines
 * use, by combining the generic FROST operations with one ciphersuite.
 *
 * Secrets are overwritten after use where possible. JavaScript cannot guarantee that no copy
 * remains in freed memory.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import type { Ciphersuite } from '../frost/ciphersuite.ts';
import { verifyAny } from '../frost/hashed.ts';
import { signing } from '../frost/signing.ts';
import { keyGeneration } from '../sharing/dkg.ts';
import { interpolating } from '../sharing/interpolating.ts';
import { repairing } from '../sharing/repairing.ts';
import { resharing } from '../sharing/resharing.ts';
import { shareProofs } from '../sharing/share-proof.ts';
import type { FrostSuite, Sharing } from '../types.ts';

export function createSuite<P extends FROSTPoint<P>>(parts: Ciphersuite<P>): FrostSuite {
  const { name, group, publicKeyBytes, verifyFaster = parts.verify } = parts;
  return {
    use: 'frost',
    name,
    pointBytes: group.pointBytes,
    ...keyGeneration(parts),
    ...signing(parts),
    ...shareProofs(parts),
    ...resharing(parts),
    ...repairing(parts),
    ...interpolating(parts),
    verify: verifyAny({ ...parts, verify: verifyFaster }),
    publicKeyBytes,
  };
}

/**
 * Returns the sharing half of a FROST suite, for a suite with another use on the same group. The
 * result has no signing functions.
 */
export function sharingOf(suite: FrostSuite): Omit<Sharing, 'name'> {
  return {
    pointBytes: suite.pointBytes,
    dkgRound1: suite.dkgRound1,
    checkRound1: suite.checkRound1,
    dkgRound2: suite.dkgRound2,
    verifySubshare: suite.verifySubshare,
    dkgFinish: suite.dkgFinish,
    dkgPublic: suite.dkgPublic,
    wipeDkg: suite.wipeDkg,
    checkPublic: suite.checkPublic,
    verifyingShareOf: suite.verifyingShareOf,
    proveShare: suite.proveShare,
    verifyShareProof: suite.verifyShareProof,
    deal: suite.deal,
    checkDeal: suite.checkDeal,
    reshareFinish: suite.reshareFinish,
    resharePublic: suite.resharePublic,
    repairDeltas: suite.repairDeltas,
    repairSigma: suite.repairSigma,
    repairFinish: suite.repairFinish,
    publicOfShares: suite.publicOfShares,
    publicKeyBytes: suite.publicKeyBytes,
  };
}
