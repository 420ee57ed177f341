/**
 * Share proofs: Schnorr signatures under one party's verifying share. For a share x with
 * Y = x·G, the proof is R ‖ z, where R = k·G, c = H(R ‖ Y ‖ message) and z = k + c·x. Points have
 * their full encoding, also in the Taproot suite.
 *
 * A proof cannot serve as a signature share. Its challenge has its own hash domain, and the nonce
 * is revealed only with the response, so the verifier cannot steer the challenge. Nor can it serve
 * as a decryption share, because the share multiplies no point other than the generator.
 *
 * The nonce is hedged: it is a hash of random bytes, the share and the message. A random source
 * that repeats, as in a cloned virtual machine, thus repeats the whole proof and leaks nothing.
 * @module
 */
import type { FROSTPoint } from '@noble/curves/abstract/frost.js';
import { equalBytes } from '../../base/bytes.ts';
import { assert, isBadMessage } from '../../base/errors.ts';
import type { Ciphersuite } from '../frost/ciphersuite.ts';
import { checkElement } from '../groups/group.ts';
import { isNonzeroScalar, type Scalar, ScalarArena } from '../groups/scalar-field.ts';
import { reveal } from '../secret.ts';
import type { Sharing } from '../types.ts';

type ShareProofs = Pick<Sharing, 'proveShare' | 'verifyShareProof'>;

/** Implements the share proofs of {@link Sharing}. */
export function shareProofs<P extends FROSTPoint<P>>({ group }: Ciphersuite<P>): ShareProofs {
  const { scalars, multiplyBase, pointBytes, Point } = group;
  const hash = (use: 'nonce' | 'challenge', input: Uint8Array): Uint8Array =>
    group.wideHash(`bzzz/share-proof/1/${group.context}/${use}`, input);
  const challengeOf = (commitment: Uint8Array, point: Uint8Array, message: Uint8Array): Scalar =>
    scalars.reduce(hash('challenge', Buffer.concat([commitment, point, message])));
  return {
    proveShare({ signingShare }, message, random) {
      const secret = reveal(signingShare);
      assert(isNonzeroScalar(scalars, secret), 'scalar must be nonzero and in range');
      using arena = new ScalarArena(scalars);
      const seed = arena.own(Buffer.concat([random.bytes(32), secret, message]));
      const nonce = arena.reduce(arena.own(hash('nonce', seed)));
      const commitment = multiplyBase(nonce);
      const challenge = challengeOf(commitment, multiplyBase(secret), message);
      const response = scalars.add(nonce, arena.mul(secret, challenge));
      return new Uint8Array(Buffer.concat([commitment, response]));
    },
    verifyShareProof(point, message, proof) {
      const commitment = new Uint8Array(proof.subarray(0, pointBytes));
      const response = new Uint8Array(proof.subarray(pointBytes));
      if (!isNonzeroScalar(scalars, response)) return false;
      try {
        checkElement(group, 'share proof', commitment);
        checkElement(group, 'verifying share', point);
      } catch (error) {
        if (isBadMessage(error)) return false;
        throw error;
      }
      const scalar = challengeOf(commitment, point, message);
      const expected = multiplyBase(response);
      if (group.encoded !== undefined)
        return equalBytes(group.encoded.combine([commitment], [{ point, scalar }]), expected);
      return Point.fromBytes(point)
        .multiplyUnsafe(Point.Fn.fromBytes(scalar))
        .add(Point.fromBytes(commitment))
        .equals(Point.fromBytes(expected));
    },
  };
}
