/**
 * Tests that the DKG produces no key if a dealer picks commitments that make the sum the identity.
 */
import { ed25519, ristretto255 } from '@noble/curves/ed25519.js';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { expect, it } from 'vitest';
import type { FrostSuiteName } from '../../../src/threshold/suite-names.ts';
import { FROST_SUITES } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import { systemRandom } from '../keys.ts';

const negated: Readonly<Record<FrostSuiteName, (point: Uint8Array) => Uint8Array>> = {
  ed25519: (point) => ed25519.Point.fromBytes(point).negate().toBytes(),
  ristretto255: (point) => ristretto255.Point.fromBytes(point).negate().toBytes(),
  p256: (point) => p256.Point.fromBytes(point).negate().toBytes(),
  secp256k1: (point) => secp256k1.Point.fromBytes(point).negate().toBytes(),
  'secp256k1-tr': (point) => secp256k1.Point.fromBytes(point).negate().toBytes(),
};

it.each(FROST_SUITES.map((name) => [name, frostSuiteOf(name)] as const))(
  '%s rejects commitments that cancel out',
  (name, suite) => {
    const [one, two] = [1, 2].map((i) => suite.dkgRound1(i, 2, 2, systemRandom).round1);
    const [, last] = one!.commitments;
    // The proof of knowledge covers only the first commitment.
    const crafted = { ...two!, commitments: [two!.commitments[0]!, negated[name](last!)] };
    expect(() => suite.checkRound1(2, 2, crafted)).not.toThrow();
    const outcome = (): unknown => suite.dkgPublic(2, [one!, crafted]);
    expect(outcome).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  },
);
