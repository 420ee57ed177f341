/** Tests FROST under derived keys against noble's verifiers, in every combination of parities. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr } from '@noble/curves/secp256k1.js';
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { deriveKey, extendedKey } from '../../../src/threshold/derivation/derive.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import { testRandom } from '../../support/world.ts';
import { makeKey } from '../keys.ts';

const message = utf8Bytes('spend one output');
const random = testRandom('derived');

function keyOf(name: 'ed25519' | 'secp256k1-tr') {
  const suite = frostSuiteOf(name);
  const { key, shares } = makeKey(suite, 2, 3, random);
  return { suite, key, shares, root: { suite: name, keyId: '', groupKey: key.groupKey } };
}

/** @param lastPath the path for which the last signer maps its share. */
function sign(
  { suite, key, shares, root }: ReturnType<typeof keyOf>,
  path: number[],
  lastPath = path,
) {
  const derived = deriveKey(root, path);
  const child = suite.derivePublic(key, derived);
  const signers = shares.slice(1).map((share) => ({ share, ...suite.commit(share, random) }));
  const list = signers.map(({ commitment }) => commitment);
  const parts = signers.map(({ share, nonces }, i) => {
    const own = suite.deriveShare(share, i === 0 ? derived : deriveKey(root, lastPath));
    return [share.index, suite.sign(child, own, nonces, list, message)] as const;
  });
  return {
    publicKey: suite.publicKeyBytes(derived.publicKey),
    sum: suite.aggregate(child, list, message, new Map(parts)),
  };
}

it('signs and assigns blame for every parity of the root, the internal key and the output key', () => {
  const seen = new Set<string>();
  while (seen.size < 8) {
    const made = keyOf('secp256k1-tr');
    for (let i = 0; i < 8; i++) {
      const keys = [extendedKey(made.root, [0, i]), deriveKey(made.root, [0, i])];
      const parities = [made.key.groupKey[0], ...keys.map(({ publicKey }) => publicKey[0])].join();
      if (seen.has(parities)) continue;
      seen.add(parities);
      // Each signature has an odd nonce point with probability 1/2.
      for (let repeat = 0; repeat < 4; repeat++) {
        const { sum, publicKey } = sign(made, [0, i]);
        expect(sum.ok && schnorr.verify(sum.signature, message, publicKey), parities).toBe(true);
      }
      expect(sign(made, [0, i], [1, i]).sum, parities).toEqual({ ok: false, culprits: [3] });
    }
  }
});

it('signs and assigns blame under a derived Ed25519 key', () => {
  const made = keyOf('ed25519');
  const { sum, publicKey } = sign(made, [0, 7]);
  expect(sum.ok && ed25519.verify(sum.signature, message, publicKey)).toBe(true);
  expect(sign(made, [0, 7], []).sum).toEqual({ ok: false, culprits: [3] });
});
