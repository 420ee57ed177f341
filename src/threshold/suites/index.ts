/**
 * The registry of suites. Standard tools can verify the signatures of `ed25519` (RFC 8032),
 * `secp256k1-tr` (BIP 340) and the ECDSA suites. The other FROST suites produce RFC 9591 Schnorr
 * signatures, which no standard tool verifies. `tdh2` and `x25519` keys decrypt and never sign.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { SuiteName } from '../suite-names.ts';
import type { EcdsaSuite, FrostSuite, Suite, Suites } from '../types.ts';
import { tdh2Suite, x25519Suite } from './decryption.ts';
import { ecdsaP256Suite, ecdsaSecp256k1Suite } from './ecdsa.ts';
import { ed25519Suite } from './ed25519.ts';
import { ristretto255Suite } from './ristretto255.ts';
import { secp256k1TrSuite } from './secp256k1-tr.ts';
import { p256Suite, secp256k1Suite } from './weierstrass.ts';

export const SUITE_TABLE: Suites = new Map<SuiteName, Suite>(
  [
    ed25519Suite,
    secp256k1TrSuite,
    secp256k1Suite,
    p256Suite,
    ristretto255Suite,
    ecdsaSecp256k1Suite,
    ecdsaP256Suite,
    tdh2Suite,
    x25519Suite,
  ].map((suite) => [suite.name, suite]),
);

/**
 * Looks up a suite by name.
 * @throws UNSUPPORTED_SUITE, listing the supported suites.
 */
export function suiteOf(name: string, suites: Suites = SUITE_TABLE): Suite {
  const found = [...suites.values()].find((suite) => suite.name === name);
  if (found !== undefined) return found;
  throw new BzzzError('UNSUPPORTED_SUITE', `unknown suite ${JSON.stringify(name)}`, {
    why: `supported suites are ${[...suites.keys()].join(', ')}`,
    hint: 'specify one of these suites',
  });
}

/**
 * Looks up a suite whose keys sign.
 * @throws NOT_SUPPORTED for a decryption suite; UNSUPPORTED_SUITE.
 */
export function signingSuiteOf(
  name: string,
  suites: Suites = SUITE_TABLE,
): FrostSuite | EcdsaSuite {
  const suite = suiteOf(name, suites);
  if (suite.use !== 'decrypt') return suite;
  throw new BzzzError('NOT_SUPPORTED', `${name} keys decrypt and cannot be used for signatures`, {
    why: "a key's suite determines whether it signs or decrypts",
    hint: 'choose a signing key from `bzzz key ls`, or create one with `bzzz key create`',
  });
}

/**
 * Looks up a FROST suite. This is the only way to reach the FROST signing functions, so no share of
 * another suite can be used for a nonce or a Schnorr signature.
 * @throws NOT_SUPPORTED for any other suite; UNSUPPORTED_SUITE.
 */
export function frostSuiteOf(name: string, suites: Suites = SUITE_TABLE): FrostSuite {
  const suite = signingSuiteOf(name, suites);
  if (suite.use === 'frost') return suite;
  throw new BzzzError('NOT_SUPPORTED', `${name} keys cannot be used for FROST signatures`, {
    why: 'the operation requires a key with a FROST suite, such as ed25519',
    hint: 'run `bzzz key ls` to see the suite of each key',
  });
}
