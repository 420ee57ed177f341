/** Tests the ECDSA encodings, key derivation and verifier against independent implementations. */
import { createPublicKey, randomBytes, verify } from 'node:crypto';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { HDKey } from '@scure/bip32';
import { pointCompress } from 'tiny-secp256k1';
import { describe, expect, it } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import { scalarBytes, toHex } from '../../../src/base/bytes.ts';
import { ECDSA_HASHES } from '../../../src/formats/types.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { deriveKey } from '../../../src/threshold/derivation/derive.ts';
import { formatPath, parsePath } from '../../../src/threshold/derivation/path.ts';
import { DECRYPTION_SUITES, ECDSA_SUITES } from '../../../src/threshold/suite-names.ts';
import { verifyEcdsa } from '../../../src/threshold/suites/ecdsa.ts';
import {
  encodeSignature,
  messageDigest,
  signatureFromDer,
  signatureToDer,
} from '../../../src/threshold/suites/ecdsa-encoding.ts';
import { frostSuiteOf, signingSuiteOf, suiteOf } from '../../../src/threshold/suites/index.ts';

const hex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'hex'));

describe.each([
  ['ecdsa-secp256k1', secp256k1],
  ['ecdsa-p256', p256],
] as const)('%s', (suite, curve) => {
  const { secretKey, publicKey } = curve.keygen();
  const { ORDER } = curve.Point.Fn;
  const message = new Uint8Array(randomBytes(32));
  const signed = (digest: Uint8Array) => {
    const bytes = curve.sign(digest, secretKey, { prehash: false, format: 'recovered' });
    const { r, s, recovery = 0 } = curve.Signature.fromBytes(bytes, 'recovered');
    return { r, s, recovery };
  };

  it.each(ECDSA_HASHES)('accepts only the canonical signature with %s (rule 17)', (hash) => {
    const good = signed(messageDigest(hash, message));
    const accepts = (change: Partial<typeof good>, bytes = message): boolean =>
      verifyEcdsa(suite, publicKey, hash, bytes, encodeSignature(suite, { ...good, ...change }));
    expect(accepts({})).toBe(true);
    expect(accepts({}, new Uint8Array(32))).toBe(false);
    expect(accepts({}, message.subarray(1))).toBe(false);
    expect(accepts({ s: ORDER - good.s, recovery: good.recovery ^ 1 })).toBe(false);
    // No point on secp256k1 has the x-coordinate 5.
    for (const change of [
      { r: 0n },
      { s: 0n },
      { r: ORDER },
      { r: good.r + 1n },
      { r: 5n },
      { s: 1n },
    ])
      expect(accepts(change)).toBe(false);
    for (const recovery of [good.recovery ^ 1, 2, 27])
      expect(accepts({ recovery })).toBe(suite === 'ecdsa-p256');
    expect(verifyEcdsa(suite, publicKey, hash, message, new Uint8Array(63))).toBe(false);
  });

  it('writes DER and PEM that OpenSSL accepts', () => {
    const raw = encodeSignature(suite, signed(messageDigest('sha256', message)));
    const key = createPublicKey(publicPem(suite, publicKey));
    expect(verify('sha256', message, key, signatureToDer(raw))).toBe(true);
  });
});

describe('DER signatures', () => {
  it.each([1n, 0x7fn, 0x80n, 2n ** 247n, 2n ** 255n])('round-trips r = %s', (r) => {
    const raw = Uint8Array.of(...scalarBytes(r), ...scalarBytes(5n));
    expect(signatureToDer(raw)).toEqual(new secp256k1.Signature(r, 5n).toBytes('der'));
    expect(signatureFromDer(signatureToDer(raw))).toEqual(raw);
  });

  it.each([
    ['a negative integer', '3006020180020105'],
    ['a padded integer', '300702020001020105'],
    ['an empty integer', '30050200020105'],
    ['a wrong tag', '3006040101020105'],
    ['trailing bytes', '300602010102010500'],
    ['one integer', '3003020101'],
    ['33 bytes', `30260221${'01'.repeat(33)}020105`],
  ])('rejects %s', (_, text) => expect(signatureFromDer(hex(text))).toBeUndefined());
});

describe('derivation', () => {
  const suite = 'ecdsa-secp256k1';
  const secret = 0x1234n;
  const groupKey = secp256k1.getPublicKey(scalarBytes(secret));
  const key = { suite, keyId: '11'.repeat(32) as KeyId, groupKey } as const;

  it('keeps the chain code, on which every address depends', () => {
    expect(toHex(deriveKey(key, []).chainCode)).toBe(
      '299f3c6518056880d65d8b6869d531a50b118c0556ad9ba47bc71bd2e4280b1e',
    );
  });

  it.each(['m', 'm/0/7', 'm/2147483647/1/2/3/4/5/6/7'])('derives %s like @scure/bip32', (text) => {
    const path = parsePath(suite, text);
    const { chainCode } = deriveKey(key, []);
    const expected = new HDKey({ privateKey: scalarBytes(secret), chainCode }).derive(text);
    const { publicKey, tweak } = deriveKey(key, path);
    expect(publicKey).toEqual(expected.publicKey);
    expect(scalarBytes(secp256k1.Point.Fn.add(secret, tweak))).toEqual(expected.privateKey);
    expect(formatPath(path)).toBe(text);
  });

  it.each([
    ...['', '0/7', 'm/', 'm/01', 'm/-1', 'm/1e3', 'm/0 '].map((text) => [text, 'decimal indices']),
    ...["m/44'/60'", 'm/0h', 'm/2147483648'].map((text) => [text, 'hardened']),
    ['m/1/2/3/4/5/6/7/8/9', '9 steps'],
  ])('rejects the path %j', (text, problem) => {
    expect(() => parsePath(suite, text ?? '')).toThrow(problem);
  });

  it('rejects a path for P-256', () => {
    expect(() => parsePath('ecdsa-p256', 'm/0')).toThrow('do not support derivation');
  });
});

describe('a suite has one use (rule 2)', () => {
  it.each([...ECDSA_SUITES, ...DECRYPTION_SUITES])('%s has no FROST functions', (name) => {
    expect(() => frostSuiteOf(name)).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
    expect(suiteOf(name)).not.toHaveProperty('sign');
    expect(suiteOf(name)).not.toHaveProperty('commit');
  });

  it.each(DECRYPTION_SUITES)('%s does not sign', (name) => {
    expect(() => signingSuiteOf(name)).toThrow('keys decrypt');
  });
});

// In tiny-secp256k1 2.2.4, every call failed after about 3,100 errors in its WebAssembly.
it('libsecp256k1 still works after it rejects many invalid points', () => {
  const invalid = hex(`02${'05'.padStart(64, '0')}`);
  for (let i = 0; i < 5_000; i++) expect(() => pointCompress(invalid)).toThrow('Expected Point');
  const { BASE } = secp256k1.Point;
  expect(pointCompress(BASE.toBytes(false), true)).toEqual(BASE.toBytes(true));
});
