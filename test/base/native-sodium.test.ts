/** Checks that hosts with and without the libsodium addon agree on signatures and points. */
import { createHash } from 'node:crypto';
import { ED25519_TORSION_SUBGROUP, ed25519 } from '@noble/curves/ed25519.js';
import { bytesToNumberLE, numberToBytesLE } from '@noble/curves/utils.js';
import { describe, expect, it, vi } from 'vitest';
import { testKey } from '../support/world.ts';

const { Point } = ed25519;
const { Fn, BASE, ZERO } = Point;
type EdwardsPoint = typeof BASE;

const DOMAIN = 'bzzz/test';
const torsion = ED25519_TORSION_SUBGROUP.map((hex) => Point.fromHex(hex));

/** Reloads the modules, so that their caches are empty. */
async function load(hasAddon: boolean) {
  vi.resetModules();
  const path = '../../src/base/native-sodium.ts';
  if (hasAddon) vi.doUnmock(path);
  else vi.doMock(path, () => ({ nativeSodium: () => ({ error: new Error('no addon') }) }));
  return {
    ...(await import('../../src/base/native-sodium.ts')).nativeSodium(),
    ...(await import('../../src/base/envelope.ts')),
    ...(await import('../../src/threshold/groups/encoded-sodium.ts')),
    ...(await import('../../src/threshold/suites/ed25519.ts')),
  };
}

const native = await load(true);
const portable = await load(false);
const key = await testKey('a');

/** Signs with the secret `a` and the nonce `r`, after adding a point of small order to A and R. */
function craft(a: bigint, inKey: EdwardsPoint, r: bigint, inNonce: EdwardsPoint): Uint8Array {
  const publicKey = BASE.multiplyUnsafe(a).add(inKey).toBytes();
  const nonce = BASE.multiplyUnsafe(r).add(inNonce).toBytes();
  const payload = Uint8Array.of(1);
  const parts = [Buffer.from(DOMAIN), Buffer.from('/bzzz/dag-cbor'), payload];
  const hash = createHash('sha512').update(nonce).update(publicKey);
  for (const part of parts) hash.update(Uint8Array.of(part.length, ...part));
  const response = Fn.add(r, Fn.mul(Fn.create(bytesToNumberLE(hash.digest())), a));
  const envelope = portable.createSigner(key).seal(DOMAIN, payload);
  envelope.set(publicKey, Buffer.from(envelope).indexOf(key.publicKey.raw));
  envelope.set([...nonce, ...Fn.toBytes(response)], envelope.length - 64);
  return envelope;
}

function accepts({ openEnvelope }: typeof native, envelope: Uint8Array): boolean {
  try {
    openEnvelope(DOMAIN, envelope);
    return true;
  } catch (error) {
    expect(error).toMatchObject({ code: 'BAD_MESSAGE' });
    return false;
  }
}

describe('the libsodium addon', () => {
  it('loads, unless it needs a newer glibc', () => {
    expect(portable.addon).toBeUndefined();
    if (native.addon === undefined) expect(String((native.error as Error).cause)).toMatch(/GLIBC/);
  });

  it('creates the same envelopes as OpenSSL', () => {
    for (const length of [0, 1, 1_000, 20_000]) {
      const payload = new Uint8Array(length).fill(7);
      const sealed = native.createSigner(key).seal(DOMAIN, payload);
      expect(sealed).toEqual(portable.createSigner(key).seal(DOMAIN, payload));
    }
  });

  it('does not change which envelopes are valid, even with points of small order', () => {
    const envelopes = torsion.flatMap((inKey) =>
      torsion.flatMap((inNonce) => [
        craft(5n, inKey, 7n, inNonce),
        craft(0n, inKey, 7n, inNonce),
        craft(5n, inKey, 0n, inNonce),
      ]),
    );
    const verdicts = envelopes.map((envelope) => accepts(portable, envelope));
    expect(new Set(verdicts).size).toBe(2);
    expect(envelopes.map((envelope) => accepts(native, envelope))).toEqual(verdicts);
  });

  it('does not change which signatures of a threshold key are valid', () => {
    const message = Uint8Array.of(1);
    // The last two have a nonce point or a key of small order.
    for (const [a, r] of [
      [5n, 7n],
      [5n, 0n],
      [0n, 7n],
    ] as const) {
      const [publicKey, nonce] = [
        BASE.multiplyUnsafe(a).toBytes(),
        BASE.multiplyUnsafe(r).toBytes(),
      ];
      const digest = createHash('sha512').update(nonce).update(publicKey).update(message).digest();
      const response = Fn.add(r, Fn.mul(Fn.create(bytesToNumberLE(digest)), a));
      const verdicts = ({ ed25519Suite }: typeof native) =>
        [response, response + 1n, response + Fn.ORDER].map((z) =>
          ed25519Suite.verify(
            publicKey,
            message,
            Uint8Array.of(...nonce, ...numberToBytesLE(z, 32)),
          ),
        );
      expect(verdicts(native)).toEqual(verdicts(portable));
      if (a * r !== 0n) expect(verdicts(native)).toEqual([true, false, false]);
    }
  });

  it.skipIf(native.addon === undefined)('leaves the decision on a rejection to OpenSSL', () => {
    const verify = vi
      .spyOn(native.addon!, 'crypto_sign_verify_detached')
      .mockReturnValueOnce(false);
    expect(accepts(native, craft(5n, ZERO, 8n, ZERO))).toBe(true);
    expect(verify).toHaveBeenCalledOnce();
    verify.mockReturnValueOnce(false);
    const { secretKey, publicKey } = ed25519.keygen();
    const message = Uint8Array.of(1);
    const signature = ed25519.sign(message, secretKey);
    expect(native.ed25519Suite.verify(publicKey, message, signature)).toBe(true);
    expect(verify).toHaveBeenCalledTimes(2);
    verify.mockRestore();
  });

  it('does not accept a response that exceeds the group order', () => {
    const envelope = craft(5n, ZERO, 9n, ZERO);
    const response = bytesToNumberLE(envelope.subarray(-32)) + Fn.ORDER;
    envelope.set(
      Buffer.from(response.toString(16).padStart(64, '0'), 'hex').reverse(),
      envelope.length - 32,
    );
    expect([accepts(native, envelope), accepts(portable, envelope)]).toEqual([false, false]);
  });
});

describe.each([
  ['with', native.encodedEd25519],
  ['without', portable.encodedEd25519],
])('edwards25519 %s the addon', (_name, group) => {
  it('multiplies and adds', () => {
    const three = group.multiplyBase(Fn.toBytes(3n));
    const sum = group.combine([three], [{ point: three, scalar: Fn.toBytes(5n) }]);
    expect(sum).toEqual(BASE.multiply(18n).toBytes());
  });

  it('throws instead of returning the identity or using an invalid point', () => {
    const times = (scalar: bigint, point: EdwardsPoint) => () =>
      group.combine([], [{ point: point.toBytes(), scalar: numberToBytesLE(scalar, 32) }]);
    for (const zero of [0n, Fn.ORDER]) {
      expect(() => group.multiplyBase(numberToBytesLE(zero, 32))).toThrow();
      expect(times(zero, BASE)).toThrow();
    }
    for (const point of torsion) expect(times(3n, point)).toThrow();
    for (const point of torsion) if (!point.is0()) expect(times(3n, BASE.add(point))).toThrow();
    expect(times(Fn.ORDER - 1n, BASE)()).toEqual(BASE.negate().toBytes());
  });

  it('adds through the identity', () => {
    const [plus, minus] = [BASE.toBytes(), BASE.negate().toBytes()];
    expect(group.combine([plus, minus], [])).toEqual(ZERO.toBytes());
    expect(group.combine([plus, minus, plus], [])).toEqual(plus);
  });

  it('rejects every encoding whose y coordinate is not reduced', () => {
    for (let y = Point.Fp.ORDER; y < 2n ** 255n; y++) {
      for (const sign of [0n, 2n ** 255n])
        expect(group.isElement(numberToBytesLE(y + sign, 32))).toBe(false);
    }
  });

  it('rejects every point of small or mixed order', () => {
    for (const point of torsion) {
      expect(group.isElement(point.toBytes())).toBe(false);
      expect(group.isElement(BASE.multiply(77n).add(point).toBytes())).toBe(point.is0());
    }
  });
});
