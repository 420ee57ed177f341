/**
 * Builds a {@link Suite}, which is the cryptographic interface that the protocol state machines
 * use, by combining the generic FROST operations with one ciphersuite.
 *
 * Secrets are overwritten after use where possible. JavaScript cannot guarantee that no copy
 * remains in freed memory.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import type { Ciphersuite } from './ciphersuite.ts';
import { keyGeneration } from './dkg.ts';
import { verifyAny } from './hashed.ts';
import { interpolating } from './interpolating.ts';
import { memoiseVerify } from './memo.ts';
import { repairing } from './repairing.ts';
import { resharing } from './resharing.ts';
import { signing } from './signing.ts';
import type { Suite } from './types.ts';

export function createSuite<P extends FROSTPoint<P>>(given: Ciphersuite<P>): Suite {
  const parts = { ...given, verify: memoiseVerify(given.verify) };
  const { name, group, publicKeyBytes, exportKey } = parts;
  return {
    name,
    pointBytes: group.pointBytes,
    ...keyGeneration(parts),
    ...signing(parts),
    ...resharing(parts),
    ...repairing(parts),
    ...interpolating(parts),
    verify: verifyAny(parts, group.pointBytes),
    publicKeyBytes,
    exportKey,
  };
}
