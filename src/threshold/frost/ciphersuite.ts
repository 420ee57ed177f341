/**
 * The curve-specific operations that a FROST ciphersuite (RFC 9591 §6) must provide, from which
 * `createSuite` builds a full `FrostSuite`. Also has two helpers for calling the noble-curves library.
 * @module
 */
import type { FROST, FROSTPoint } from '@noble/curves/abstract/frost.js';
import { toBzzzError } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import type { Group } from '../groups/group.ts';
import type { Scalar } from '../groups/scalar-field.ts';
import type { FrostSuiteName } from '../suite-names.ts';
import type { IncrementalHash } from '../types.ts';

/** Operations for messages that are hashed incrementally instead of being held in memory. */
export interface HashedParts {
  h4(): IncrementalHash;
  /** Its digest, reduced to a scalar, is the challenge. */
  challenge(groupCommitment: Uint8Array, groupKey: Uint8Array): IncrementalHash;
  /** Verifies a signature given its challenge digest, independently of the signing code. */
  verify(groupKey: Uint8Array, digest: Uint8Array, signature: Uint8Array): boolean;
}

/** The operations that differ between ciphersuites. */
export interface Ciphersuite<P extends FROSTPoint<P>> {
  readonly name: FrostSuiteName;
  readonly group: Group<P>;
  readonly frost: FROST;
  /**
   * `compute_challenge` (RFC 9591 §4.6).
   * @param groupKey the normalised group key.
   */
  computeChallenge(groupCommitment: Uint8Array, groupKey: Uint8Array, message: Uint8Array): Scalar;
  /** Absent if the suite can only sign messages that fit in memory. */
  readonly hashed?: HashedParts;
  /** Post-processes the summed commitments of a new key. Taproot applies its tweak here. */
  adjustOutcome(commitments: readonly P[]): readonly P[];
  encodeSignature(groupCommitment: Uint8Array, z: Uint8Array): Uint8Array;
  /** The verifier that `aggregate` runs on a new signature, which is independent of the signing code. */
  verify(groupKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
  /** Replaces `verify` everywhere else. It gives the same results, but may use the signers' library. */
  readonly verifyFaster?: Ciphersuite<P>['verify'];
  publicKeyBytes(groupKey: Uint8Array): Uint8Array;
}

/** Adapts `random` to the library's RNG interface, which defaults to 32 bytes. */
export const rng =
  (random: Random) =>
  (length = 32): Uint8Array<ArrayBuffer> =>
    new Uint8Array(random.bytes(length));

/**
 * Runs library code. The input has already been validated, so any exception is reported as an
 * internal error.
 */
export function internal<T>(run: () => T): T {
  try {
    return run();
  } catch (cause) {
    throw toBzzzError(cause);
  }
}
