/** Tests byte encodings that other programs must be able to read. */
import { createHash } from 'node:crypto';
import { base32 } from 'multiformats/bases/base32';
import { describe, expect, it } from 'vitest';
import { taggedHash, taggedHashHex, toBase32, toHex, varintBytes } from '../../src/base/bytes.ts';

it('base32 matches the library for every length of the last group', () => {
  const digest = createHash('sha512').update('base32').digest();
  for (let length = 0; length <= digest.length; length++) {
    const bytes = digest.subarray(0, length);
    expect(toBase32(bytes)).toBe(base32.baseEncode(bytes));
  }
});

describe('an unsigned varint', () => {
  it.each([
    [0, '00'],
    [1, '01'],
    [127, '7f'],
    [128, '8001'],
    [255, 'ff01'],
    [300, 'ac02'],
    [16_384, '808001'],
    [2 ** 31, '8080808008'],
  ])('encodes %i as in the specification', (n, hex) => {
    expect(toHex(varintBytes(n))).toBe(hex);
  });
});

describe('a tagged hash', () => {
  it.each([0, 1, 2_700, 8_100, 8_192, 20_000])('hashes parts of length %i with prefixes', (n) => {
    for (const part of [new Uint8Array(n).fill(7), 'a'.repeat(n), '€'.repeat(n), '\ud800']) {
      const expected = createHash('sha256');
      for (const bytes of ['tag', part, 'end'].map((each) => Buffer.from(each))) {
        expected.update(Buffer.from(bytes.length.toString(16).padStart(8, '0'), 'hex'));
        expected.update(bytes);
      }
      const hex = expected.digest('hex');
      expect(toHex(taggedHash('tag', part, 'end'))).toBe(hex);
      expect(taggedHashHex('tag', part, 'end')).toBe(hex);
    }
  });
});
