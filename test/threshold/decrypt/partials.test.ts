/** Partial results, their proofs and their combination, in both groups. */
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import { bytesToNumberLE, numberToBytesLE } from '@noble/curves/utils.js';
import sodium from 'libsodium-wrappers-sumo';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Millis, PeerId, RequestId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { DecryptionRequest } from '../../../src/mpc/protocols/decrypt/request.ts';
import { Tally } from '../../../src/mpc/protocols/decrypt/tally.ts';
import { pointOf, toEdwards, unwrapStanza } from '../../../src/threshold/decrypt/age.ts';
import { EDWARDS, hashToScalar, RISTRETTO } from '../../../src/threshold/decrypt/groups.ts';
import {
  combinePartials,
  createOwnPartials,
  createPartials,
  type Multiplication,
  verifyPartials,
} from '../../../src/threshold/decrypt/partials.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { makeKey, systemRandom } from '../keys.ts';
import { ageFile, NOT_POINTS, WRONG_ORDER } from './support.ts';

const { Fn, Fp } = ed25519.Point;
const requestId = 'ab'.repeat(32) as RequestId;

function setUp(group = EDWARDS, threshold = 2, parties = 3) {
  const { key, shares } = makeKey(suiteOf(group.suite), threshold, parties);
  const scalars = [hashToScalar('first'), hashToScalar('second')];
  const points = scalars.map((r) => group.multiplyBase(r));
  const request = { group, key: { ...key, name: 'secrets', epoch: 0 }, requestId, points };
  const partialsOf = (index: number, of: Multiplication = request, random = systemRandom) =>
    createPartials(of, shares[index - 1]!, random);
  const combine = (indices: readonly number[], of: Multiplication = request) =>
    combinePartials(of, new Map(indices.map((index) => [index, partialsOf(index, of)])));
  const expected = scalars.map((r) => group.multiply(r, key.groupKey));
  return { request, shares, partialsOf, combine, expected };
}

describe.each([EDWARDS, RISTRETTO])('partial results of $suite', (group) => {
  const { request, shares, partialsOf, combine, expected } = setUp(group, 3, 5);

  it('give the shared secrets for any threshold of holders, but not for fewer', () => {
    expect(combine([1, 2, 3])).toEqual(expected);
    expect(combine([5, 2, 4])).toEqual(expected);
    expect(combine([1, 2])).not.toEqual(expected);
  });

  it('D1: are valid only for their request, epoch, key, holder and points', () => {
    const partials = partialsOf(2);
    const { key, points } = request;
    expect(verifyPartials(request, 2, partials)).toBe(true);
    expect(verifyPartials(request, 3, partials)).toBe(false);
    const others: readonly Partial<Multiplication>[] = [
      { requestId: 'cd'.repeat(32) as RequestId },
      { key: { ...key, epoch: 1 } },
      { key: { ...key, groupKey: points[0]! } },
      { points: points.toReversed() },
    ];
    for (const other of others) {
      expect(verifyPartials({ ...request, ...other }, 2, partials)).toBe(false);
    }
    // The index is bound even if two holders have the same verifying share.
    const verifyingShares = key.verifyingShares.with(2, key.verifyingShares[1]!);
    expect(verifyPartials({ ...request, key: { ...key, verifyingShares } }, 3, partials)).toBe(
      false,
    );
  });

  it('are invalid if a value or a proof is wrong, malformed or missing', () => {
    const [first, second] = partialsOf(2);
    const { value, proof } = second!;
    const unreduced = numberToBytesLE(bytesToNumberLE(proof.subarray(32)) + Fn.ORDER, 32);
    const wrong = [
      ...[first!.value, ...WRONG_ORDER, ...NOT_POINTS].map((other) => ({ value: other, proof })),
      { value, proof: first!.proof },
      { value, proof: new Uint8Array(64) },
      { value, proof: new Uint8Array(64).fill(0xff) },
      { value, proof: Uint8Array.of(...proof.subarray(0, 32), ...unreduced) },
    ];
    for (const partial of wrong) expect(verifyPartials(request, 2, [first!, partial])).toBe(false);
    expect(verifyPartials(request, 2, [first!])).toBe(false);
  });

  it('multiply by the share and by the proof nonce in libsodium', () => {
    const name = group === EDWARDS ? 'ed25519_noclamp' : 'ristretto255';
    const spy = vi.spyOn(sodium, `crypto_scalarmult_${name}`);
    onTestFinished(() => spy.mockRestore());
    partialsOf(1);
    const { signingShare } = shares[0]!;
    // The nonce has been wiped by now.
    const calls = request.points.flatMap((point) => [
      [reveal(signingShare), point],
      [new Uint8Array(32), point],
    ]);
    expect(spy.mock.calls).toEqual(calls);
  });

  it('never reuse a proof nonce, even if the random generator repeats', () => {
    const stuck = { bytes: (length: number) => new Uint8Array(length) };
    const other = { ...request, requestId: 'cd'.repeat(32) as RequestId };
    const noncesOf = (
      index: number,
      of: Multiplication,
      random: typeof systemRandom,
      share = shares[index - 1]!,
    ) =>
      createPartials(of, { ...share, index }, random).map(({ proof }) => {
        const [c, z] = [proof.subarray(0, 32), proof.subarray(32)].map(bytesToNumberLE);
        return Fn.add(z!, Fn.mul(c!, bytesToNumberLE(reveal(share.signingShare))));
      });
    const nonces = [
      ...noncesOf(1, request, stuck),
      ...noncesOf(1, other, stuck),
      ...noncesOf(2, request, stuck),
      ...noncesOf(1, request, systemRandom),
    ];
    expect(new Set(nonces).size).toBe(8);
  });
});

describe('age stanzas', () => {
  it('yield the file key, whatever the signs of the key and the point', async () => {
    for (let i = 0; i < 8; i++) {
      const { request, combine } = setUp();
      const recipient = ed25519.utils.toMontgomery(request.key.groupKey);
      const { fileKey, stanzas } = await ageFile(x25519.keygen().publicKey, recipient);
      const products = combine([3, 1], { ...request, points: stanzas.map((s) => pointOf(s)!) });
      const unwrapped = stanzas.map((stanza, at) => unwrapStanza(recipient, stanza, products[at]!));
      expect(unwrapped).toEqual([undefined, fileKey]);
    }
  });

  it('are refused for small or mixed order, the twist, and non-canonical encodings', () => {
    const orders = WRONG_ORDER.filter((point) => !ed25519.Point.fromBytes(point).is0());
    for (const point of orders)
      expect(toEdwards(ed25519.utils.toMontgomery(point))).toBeUndefined();
    for (const u of [2n, Fp.ORDER - 1n, Fp.ORDER + 9n, 2n ** 255n + 9n]) {
      expect(toEdwards(numberToBytesLE(u, 32))).toBeUndefined();
    }
    expect(toEdwards(numberToBytesLE(9n, 32))).toEqual(ed25519.Point.BASE.toBytes());
  });
});

describe("the requester's tally", () => {
  const { request, shares, partialsOf, expected } = setUp();
  const [a, b, c] = request.key.parties.map(({ peerId }) => peerId) as [PeerId, PeerId, PeerId];
  const at = (ms: number) => ms as Millis;
  const answer = (index: number) => ({ type: 'partials', partials: partialsOf(index) }) as const;
  const DEADLINE = 60_000;

  function asked(connected = [a, b, c]): Tally {
    const tally = new Tally(request as unknown as DecryptionRequest, at(0));
    tally.takeDue(at(0), new Set(connected));
    return tally;
  }

  it('counts a holder once, and ignores hosts that are not holders', () => {
    const tally = asked();
    tally.record(a, answer(1), at(1));
    tally.record(a, answer(1), at(1));
    tally.record('stranger' as PeerId, answer(2), at(1));
    expect(tally.outcome(at(1), DEADLINE)).toBeUndefined();
    tally.record(c, answer(3), at(1));
    expect(tally.outcome(at(1), DEADLINE)).toEqual(expected);
  });

  it("treats another holder's result as invalid, and names the senders in its error", () => {
    const tally = asked();
    expect([tally.record(a, answer(2), at(1)), tally.record(b, answer(1), at(1))]).toEqual([
      true,
      true,
    ]);
    expect(() => tally.outcome(at(1), DEADLINE)).toThrow(
      expect.objectContaining({
        code: 'SESSION_FAILED',
        details: { culprits: [a, b] },
      }),
    );
  });

  it("accepts the requester's own result without a proof, unless its share is wrong", () => {
    const tally = asked();
    const own = createOwnPartials(request, shares[0]!);
    expect([tally.record(b, own, at(1)), tally.record(a, own, at(1))]).toEqual([true, false]);
    tally.record(c, answer(3), at(1));
    expect(tally.outcome(at(1), DEADLINE)).toEqual(expected);
  });

  it('waits 10 s for missing holders, and asks a holder as soon as it connects', () => {
    const tally = asked([a]);
    tally.record(a, answer(1), at(1));
    expect(tally.outcome(at(9_999), DEADLINE)).toBeUndefined();
    expect(tally.takeDue(at(9_999), new Set([a, b]))).toEqual([b]);
    expect(() => tally.outcome(at(10_000), DEADLINE)).toThrow(
      expect.objectContaining({
        code: 'INSUFFICIENT_PARTIES',
        details: expect.objectContaining({ need: 2, have: 1, missing: [b, c] }),
      }),
    );
  });

  it('asks a slow holder only after 100 ms, or if the others are too few', () => {
    const all = new Set([a, b, c]);
    const isSlow = (peer: PeerId): boolean => peer === c;
    const begin = (): Tally => {
      const tally = new Tally(request as unknown as DecryptionRequest, at(0));
      expect(tally.takeDue(at(0), all, isSlow)).toEqual([a, b]);
      tally.record(a, answer(1), at(1));
      expect(tally.takeDue(at(1), all, isSlow)).toEqual([]);
      return tally;
    };
    expect(begin().takeDue(at(100), all, isSlow)).toEqual([c]);
    expect(begin().takeDue(at(2), new Set([a, c]), isSlow)).toEqual([c]);
    const refused = begin();
    refused.record(b, new BzzzError('BUSY', 'busy'), at(2));
    expect(refused.takeDue(at(2), all, isSlow)).toEqual([c]);
  });

  it('asks a rate-limited holder again, and reports a temporary refusal at the deadline', () => {
    const tally = asked();
    const limited = new BzzzError('REFUSED_BY_POLICY', 'too many', { details: { rule: 'rate' } });
    tally.record(a, answer(1), at(0));
    tally.record(b, limited, at(0));
    tally.record(c, limited, at(0));
    expect(tally.takeDue(at(1_000), new Set([a, b, c]))).toEqual([b, c]);
    expect(tally.outcome(at(DEADLINE - 1), DEADLINE)).toBeUndefined();
    expect(() => tally.outcome(at(DEADLINE), DEADLINE)).toThrow(
      expect.objectContaining({
        details: expect.objectContaining({ rule: 'rate', waitMs: 1_000 }),
      }),
    );
  });

  it('polls busy holders, and those that wait for their operator, until too few were available for too long', () => {
    const tally = asked();
    tally.record(a, answer(1), at(0));
    tally.record(b, { type: 'waiting' }, at(0));
    tally.record(c, new BzzzError('BUSY', 'busy'), at(0));
    expect(tally.takeDue(at(999), new Set([a, b, c]))).toEqual([]);
    expect(tally.takeDue(at(1_000), new Set([a, b, c]))).toEqual([b, c]);
    expect(tally.outcome(at(9_999), DEADLINE)).toBeUndefined();
    expect(() => tally.outcome(at(10_000), DEADLINE)).toThrow(
      expect.objectContaining({ code: 'INSUFFICIENT_PARTIES' }),
    );
  });
});
