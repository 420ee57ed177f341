/**
 * Tests OpenPGP cleartext-signed files, which must contain no unsigned text, and the detection of
 * binary OpenPGP messages.
 */
import { describe, expect, it } from 'vitest';
import { inlineSigned, splitInline } from '../../../src/formats/files/canonical-text.ts';
import { readSignatureFile } from '../../../src/formats/files/read-signature.ts';

const signature = '-----BEGIN PGP SIGNATURE-----\n\niHUE\n-----END PGP SIGNATURE-----\n';
const file = Buffer.from(inlineSigned(Buffer.from('Pay Ada.\n- now\n'), signature)).toString();

describe('a cleartext-signed file', () => {
  it.each([
    ['as it was written', file],
    ['without headers', file.replace('Hash: SHA512\n', '')],
    ['with Windows line endings', file.replaceAll('\n', '\r\n')],
    ['with two hashes', file.replace('SHA512', 'SHA256, SHA512')],
  ])('is parsed %s', (_, whole) => {
    expect(splitInline(whole)?.text.replaceAll('\r', '')).toBe('Pay Ada.\n- now\n');
  });

  it.each([
    ['on the first line', file.replace('MESSAGE-----', 'MESSAGE----- Pay Eve.')],
    ['as a header', file.replace('SHA512\n', 'SHA512\nPay Eve.\n')],
    ['in a header', file.replace('SHA512\n', 'SHA512 Pay Eve.\n')],
    ['in front', `Pay Eve.\n${file}`],
    ['after the signature', `${file}\nPay Eve.\n`],
  ])('is rejected with unsigned text %s', (_, whole) => {
    expect(whole).not.toBe(file);
    expect(splitInline(whole)).toBeUndefined();
  });

  it('does not escape a dash after a lone CR', () => {
    const text = '10\r-5\n';
    const whole = Buffer.from(inlineSigned(Buffer.from(text), signature)).toString();
    expect(whole).toContain(`\n${text}`);
    expect(splitInline(whole)?.text).toBe(text);
  });

  it('cannot be written with a line that is too long for other tools', () => {
    const text = Buffer.from(`a\n${'b'.repeat(20_000)}\n`);
    expect(() => inlineSigned(text, signature)).toThrow(/line that is too long \(20000 bytes\)/);
  });
});

describe('a binary OpenPGP message', () => {
  const body = Buffer.alloc(100, 0x55);
  const read = (...start: number[]) =>
    readSignatureFile(Buffer.concat([Buffer.from(start), body]), 'file');

  it.each([
    ['compressed data of indeterminate length', [0xa3, 1]],
    ['compressed data with a partial length', [0xc8, 0xed, 2]],
    ['a one-pass signature', [0x90, 13, 3]],
  ])('is reported as unsupported when it starts with %s and has no zero byte', (_, start) => {
    expect(() => read(...start)).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
  });

  it('is not confused with a text that starts with the same byte', () => {
    expect(() => read(0xc4, 0x80)).toThrow(expect.objectContaining({ code: 'BAD_USAGE' }));
  });
});
