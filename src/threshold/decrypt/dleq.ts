/**
 * Non-interactive Chaum-Pedersen proofs of discrete logarithm equality (DLEQ). A proof shows that
 * xG and xP have the same x without revealing x. G is the group's generator.
 *
 * The `tdh2` ciphertext format contains such a proof, so the tags and the encoding must not change.
 * @module
 */

import { equalBytes } from '../../base/bytes.ts';
import type { Random } from '../../base/ports.ts';
import { sodiumField } from '../groups/sodium-field.ts';
import { type DhGroup, hashToScalar, isScalar, SCALAR_BYTES } from './groups.ts';

/** The challenge, followed by the response. */
export const PROOF_BYTES = 2 * SCALAR_BYTES;

export interface Statement {
  /** A proof is valid only in the context for which it was made. */
  readonly context: Uint8Array;
  readonly xG: Uint8Array;
  readonly P: Uint8Array;
  readonly xP: Uint8Array;
}

const challengeOf = (
  { suite }: DhGroup,
  { context, xG, P, xP }: Statement,
  kG: Uint8Array,
  kP: Uint8Array,
): Uint8Array => hashToScalar(`bzzz/dleq/1/${suite}`, context, xG, P, xP, kG, kP);

export function prove(
  group: DhGroup,
  statement: Statement,
  x: Uint8Array,
  random: Random,
): Uint8Array {
  const { context, xG, P, xP } = statement;
  // A hedged nonce: even if the random generator repeats, two statements never share a nonce,
  // which would reveal x.
  const k = hashToScalar('bzzz/dleq/1/nonce', random.bytes(32), x, context, xG, P, xP);
  const c = challengeOf(group, statement, group.multiplyBase(k), group.multiply(k, P));
  const cx = sodiumField.mul(c, x);
  const z = sodiumField.sub(k, cx);
  k.fill(0);
  cx.fill(0);
  return new Uint8Array([...c, ...z]);
}

/** The caller must have checked that `xG` and `P` are elements. `xP` and `proof` may be anything. */
export function verify(group: DhGroup, statement: Statement, proof: Uint8Array): boolean {
  const { xG, P, xP } = statement;
  const c = proof.subarray(0, SCALAR_BYTES);
  const z = proof.subarray(SCALAR_BYTES);
  if (!isScalar(c) || !isScalar(z) || !group.isElement(xP)) return false;
  const kG = group.add(group.multiplyBase(z), group.multiply(c, xG));
  const kP = group.add(group.multiply(z, P), group.multiply(c, xP));
  return equalBytes(challengeOf(group, statement, kG, kP), c);
}
