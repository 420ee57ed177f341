/**
 * Tests that signing a large message from its streamed hashes is equivalent to signing the message
 * itself.
 */

import { verify as nodeVerify } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { challengeName } from '../../../src/threshold/frost/hashed.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import type { HashedMessage, NonceCommitment } from '../../../src/threshold/types.ts';
import { makeKey, systemRandom } from '../keys.ts';

const suite = frostSuiteOf('ed25519');
const { streaming } = suite;
if (streaming === undefined) throw new Error('ed25519 must support streaming');

const long = new Uint8Array(100_000).map((_, i) => i * 31);
const made = makeKey(suite, 2, 3);
const { key, shares } = made;

/**
 * Builds a hashed message.
 * @param parts the message in chunks of any length.
 */
function hashed(
  parts: readonly Uint8Array[],
  commitments: readonly (readonly NonceCommitment[])[],
  others: readonly Uint8Array[] = [],
  groupKey = key.groupKey,
): HashedMessage {
  const bound = streaming!.h4();
  for (const part of parts) bound.update(part);
  const digest = new Uint8Array(bound.digest());
  const all = [
    ...commitments.map((list) => streaming!.groupCommitment(key, list, digest)),
    ...others,
  ];
  const challenges = new Map(
    all.map((nonce) => {
      const hash = streaming!.challenge(nonce, groupKey);
      for (const part of parts) hash.update(part);
      return [challengeName(nonce, groupKey), new Uint8Array(hash.digest())] as const;
    }),
  );
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  return {
    length,
    sha256: sha256(Buffer.concat(parts)),
    head: new Uint8Array(),
    h4: digest,
    challenges,
  };
}

const halves = (message: Uint8Array): readonly Uint8Array[] => [
  message.slice(0, message.length / 3),
  message.slice(message.length / 3),
];

describe('a hashed message', () => {
  it.each([
    ['that is empty', new Uint8Array()],
    ['that is short', utf8Bytes('a message')],
    ['that is long', long],
  ])('%s gets a valid signature for the original message', (_name, message) => {
    const signers = [1, 3];
    const commits = signers.map((i) => suite.commit(shares[i - 1]!, systemRandom));
    const list = commits.map(({ commitment }) => commitment);
    const digests = hashed(halves(message), [list]);
    const parts = new Map(
      signers.map((i, at) => [
        i,
        suite.sign(key, shares[i - 1]!, commits[at]!.nonces, list, digests),
      ]),
    );
    // The shares must verify against both the message and its hashes.
    for (const [i, part] of parts) {
      expect(suite.verifySignatureShare(key, list, message, i, part)).toBe(true);
      expect(suite.verifySignatureShare(key, list, digests, i, part)).toBe(true);
      expect(suite.verifySignatureShare(key, list, digests, i === 1 ? 3 : 1, part)).toBe(false);
    }
    const sum = suite.aggregate(key, list, digests, parts);
    expect(sum).toEqual(suite.aggregate(key, list, message, parts));
    if (!sum.ok) throw new Error('no signature');
    expect(suite.verify(key.groupKey, message, sum.signature)).toBe(true);
    expect(suite.verify(key.groupKey, digests, sum.signature)).toBe(true);
    const pem = publicPem('ed25519', key.groupKey);
    expect(nodeVerify(null, message, pem, sum.signature)).toBe(true);
  });

  it('identifies the signer of a bad share', () => {
    const commits = [1, 2].map((i) => suite.commit(shares[i - 1]!, systemRandom));
    const list = commits.map(({ commitment }) => commitment);
    const digests = hashed([long], [list]);
    const [first, second] = commits.map(({ nonces }, at) =>
      suite.sign(key, shares[at]!, nonces, list, digests),
    );
    const bad = second!.slice();
    bad[0]! ^= 1;
    const all = new Map([
      [1, first!],
      [2, bad],
    ]);
    expect(suite.aggregate(key, list, digests, all)).toEqual({ ok: false, culprits: [2] });
  });

  it('does not verify with an altered signature, key or content', () => {
    const commits = [2, 3].map((i) => suite.commit(shares[i - 1]!, systemRandom));
    const list = commits.map(({ commitment }) => commitment);
    const parts = new Map(
      commits.map(({ nonces, commitment: { index } }) => [
        index,
        suite.sign(key, shares[index - 1]!, nonces, list, long),
      ]),
    );
    const sum = suite.aggregate(key, list, long, parts);
    if (!sum.ok) throw new Error('no signature');
    const { signature } = sum;
    const nonce = signature.slice(0, 32);
    const verifies = (parts: readonly Uint8Array[], altered = signature, of = key.groupKey) =>
      suite.verify(of, hashed(parts, [], [nonce], of), altered);
    expect(verifies([long])).toBe(true);
    const changed = long.slice();
    changed[99_999]! ^= 1;
    expect(verifies([changed])).toBe(false);
    const response = signature.slice();
    response[40]! ^= 1;
    expect(verifies([long], response)).toBe(false);
    expect(verifies([long], signature, makeKey(suite, 2, 3).key.groupKey)).toBe(false);
    expect(verifies([long], signature.slice(0, 63))).toBe(false);
    // z + L gives the same point, so accepting it would make signatures malleable (RFC 8032
    // §5.1.7).
    const order = 2n ** 252n + 27742317777372353535851937790883648493n;
    const z = BigInt(`0x${toHex(signature.slice(32).reverse())}`) + order;
    const higher = Buffer.from(z.toString(16).padStart(64, '0'), 'hex').reverse();
    expect(verifies([long], new Uint8Array([...nonce, ...higher]))).toBe(false);
  });

  it('is rejected by suites that only sign in-memory messages', () => {
    const other = frostSuiteOf('secp256k1-tr');
    expect(other.streaming).toBeUndefined();
    const message = hashed([long], []);
    expect(() => other.verify(new Uint8Array(33), message, new Uint8Array(64))).toThrow('hash');
  });
});
