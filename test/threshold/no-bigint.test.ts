/**
 * Signing and decryption must not convert a secret to a BigInt. Our code and noble-curves convert
 * bytes with the global `BigInt` function, so these tests record its results and search them for
 * the secrets, whole or in pieces.
 */
import { ed25519, ed25519_FROST, ristretto255_FROST } from '@noble/curves/ed25519.js';
import { p256_FROST } from '@noble/curves/nist.js';
import { schnorr_FROST, secp256k1_FROST } from '@noble/curves/secp256k1.js';
import { bytesToNumberBE, bytesToNumberLE } from '@noble/curves/utils.js';
import { expect, it } from 'vitest';
import type { RequestId } from '../../src/base/brands.ts';
import { scalarBytes, toHex } from '../../src/base/bytes.ts';
import { EDWARDS, RISTRETTO } from '../../src/threshold/decrypt/groups.ts';
import {
  combinePartials,
  createOwnPartials,
  createPartials,
  verifyPartials,
} from '../../src/threshold/decrypt/partials.ts';
import { CURVES, type Curve, pointBytes } from '../../src/threshold/dkls/curves.ts';
import { voleOf } from '../../src/threshold/dkls/vole.ts';
import { rng } from '../../src/threshold/frost/ciphersuite.ts';
import { isZero, ScalarArena } from '../../src/threshold/groups/scalar-field.ts';
import { reveal } from '../../src/threshold/secret.ts';
import { FROST_SUITES } from '../../src/threshold/suite-names.ts';
import { frostSuiteOf, suiteOf } from '../../src/threshold/suites/index.ts';
import { testRandom } from '../support/world.ts';
import { Hosts, randomKey, randomScalar, runRound } from './dkls/parties.ts';
import { makeKey, systemRandom } from './keys.ts';

/**
 * Runs `work`, and records the BigInts that it creates and the bytes that it gives to an arena.
 * Fails unless `work` has erased those bytes when it returns.
 */
function observe<T>(work: () => T) {
  const converted: bigint[] = [];
  const owned: Uint8Array[] = [];
  const buffers: Uint8Array[] = [];
  const [original, { own }] = [BigInt, ScalarArena.prototype];
  globalThis.BigInt = new Proxy(original, {
    apply(target, _, [value]) {
      converted.push(target(value));
      return converted.at(-1);
    },
  });
  ScalarArena.prototype.own = function (secret) {
    owned.push(new Uint8Array(secret));
    buffers.push(secret);
    return own.call(this, secret);
  };
  try {
    const result = work();
    expect(
      buffers.filter((bytes) => !isZero(bytes)),
      'secrets that were not erased',
    ).toEqual([]);
    return { result, converted, owned };
  } finally {
    globalThis.BigInt = original;
    ScalarArena.prototype.own = own;
  }
}

/** Returns the secrets whose bytes 8 to 23 were converted, in either order and in any word size. */
function leaked(converted: readonly bigint[], secrets: readonly Uint8Array[]): string[] {
  const text = [2, 4, 8, 16]
    .map((digits) => converted.map((n) => n.toString(16).padStart(digits, '0')))
    .flatMap((words) => [...words, ...words.toReversed()])
    .join('');
  const isLeaked = (part: Uint8Array) =>
    text.includes(toHex(part)) || text.includes(toHex(part.toReversed()));
  return secrets.filter((secret) => isLeaked(secret.subarray(8, 24))).map(toHex);
}

it.each<[string, (bytes: Uint8Array) => unknown]>([
  ['big-endian', bytesToNumberBE],
  ['little-endian', bytesToNumberLE],
  ['byte by byte', (bytes) => [...bytes].map(BigInt)],
  ['in limbs', (bytes) => [...new Uint16Array(bytes.buffer)].map(BigInt)],
  ['in words', (bytes) => [...new Uint32Array(bytes.buffer)].map(BigInt)],
])('the search finds a secret that is converted %s', (_, convert) => {
  const secret = systemRandom.bytes(32);
  expect(leaked(observe(() => convert(secret)).converted, [secret])).toEqual([toHex(secret)]);
});

const NOBLE = {
  ed25519: ed25519_FROST,
  ristretto255: ristretto255_FROST,
  secp256k1: secp256k1_FROST,
  'secp256k1-tr': schnorr_FROST,
  p256: p256_FROST,
};

it.each(FROST_SUITES)(
  'FROST converts no share, nonce or intermediate value in %s',
  (name) => {
    const suite = frostSuiteOf(name);
    const { key, shares } = makeKey(suite, 2, 2);
    const message = systemRandom.bytes(32);
    const { result, converted, owned } = observe(() => {
      expect(shares.map(suite.verifyingShareOf)).toEqual(key.verifyingShares);
      const signers = shares.map((share) => ({
        share,
        ...suite.commit(share, testRandom(name)),
      }));
      const list = signers.map(({ commitment }) => commitment);
      const parts = signers.map(
        ({ share, nonces }) =>
          [share.index, suite.sign(key, share, nonces, list, message)] as const,
      );
      expect(suite.aggregate(key, list, message, new Map(parts)).ok).toBe(true);
      return list;
    });
    // The suite never shows its nonces, but noble-curves derives the same ones.
    const secrets = shares.flatMap((share, k) => {
      const signingShare = new Uint8Array(reveal(share.signingShare));
      const identifier = NOBLE[name].Identifier.fromNumber(share.index);
      const { nonces, commitments } = NOBLE[name].commit(
        { identifier, signingShare },
        rng(testRandom(name)),
      );
      expect(result[k]).toMatchObject({ hiding: commitments.hiding, binding: commitments.binding });
      return [signingShare, nonces.hiding, nonces.binding];
    });
    expect(owned).not.toEqual([]);
    expect(leaked(converted, [...secrets, ...owned])).toEqual([]);
  },
  60_000,
);

it.each(Object.values(CURVES))(
  'ECDSA converts no secret on $name, and erases its scalars (rule 21)',
  (real) => {
    const key = randomKey(real, 2);
    const [digest, tweak] = [systemRandom.bytes(32), randomScalar(real)];
    // Every multiplier of a point is secret, apart from the tweak: r, k, c, χ and d.
    const multipliers = new Map<Uint8Array, Uint8Array>();
    const products: (() => Uint8Array)[] = [];
    const note = (k: Uint8Array): Uint8Array => {
      if (toHex(k) !== toHex(scalarBytes(tweak))) multipliers.set(k, k.slice());
      return k.slice();
    };
    const curve: Curve = {
      ...real,
      base: (k) => real.base(note(k)),
      isProduct(k, P, Q, d) {
        const [factor, share] = [note(k), note(d)];
        products.push(
          () => pointBytes(P.multiply(bytesToNumberBE(factor))),
          () => pointBytes(real.base(share)),
        );
        return real.isProduct(k, P, Q, d);
      },
    };
    voleOf(real);
    const { result, converted, owned } = observe(() => {
      const attempt = new Hosts().begin({ ...key, curve }, [1, 2], digest, tweak);
      const second = runRound(attempt, 2, runRound(attempt, 1));
      runRound(attempt, 3, second);
      return Buffer.concat([digest, ...[...second.values()].flatMap((sent) => [...sent.values()])]);
    });
    const secrets = [
      ...[1, 2].map((i) => scalarBytes(key.shareOf(i))),
      ...multipliers.values(),
      ...products.map((compute) => compute()),
      ...owned.filter((bytes) => !isZero(bytes) && !result.includes(Buffer.from(bytes))),
    ];
    expect(multipliers.size).toBe(2 * 7);
    expect(leaked(converted, secrets)).toEqual([]);
    // The search cannot recognize the limbs of an unreduced sum, so allow no numbers of their size.
    expect(converted.filter((n) => n > 256n && n < 2n ** 64n)).toEqual([]);
    expect([...multipliers.keys()].filter((k) => !isZero(k))).toEqual([]);
  },
  60_000,
);

it.each([RISTRETTO, EDWARDS])(
  'decryption converts only the indices of holders in $suite',
  (group) => {
    const { key, shares } = makeKey(suiteOf(group.suite), 2, 2);
    const ephemeral = ed25519.Point.Fn.toBytes(7n);
    const points = [group.multiplyBase(ephemeral)];
    const request = { group, key: { ...key, epoch: 1 }, requestId: 'request' as RequestId, points };
    const { result, converted } = observe(() => {
      const { partials } = createOwnPartials(request, shares[0]!);
      const proven = createPartials(request, shares[1]!, systemRandom);
      expect(verifyPartials(request, 2, proven)).toBe(true);
      return combinePartials(
        request,
        new Map([
          [1, partials],
          [2, proven],
        ]),
      );
    });
    expect(result).toEqual([group.multiply(ephemeral, key.groupKey)]);
    expect(converted.filter((n) => n > 2n)).toEqual([]);
  },
  60_000,
);
