/**
 * Tests that the SSH and DER codecs accept only canonical encodings and do not trust length fields.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { SshReader, SshWriter } from '../../src/base/ssh-wire.ts';
import { DerReader, der, derInteger, derOid, oidText, TAG } from '../../src/formats/der.ts';

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

describe('the SSH codec', () => {
  it('round-trips every type', () => {
    const bytes = new SshWriter()
      .u8(7)
      .u32(0xfffffffe)
      .u64(2n ** 64n - 1n)
      .string('grün')
      .strings(['a', '', 'b'])
      .raw('end')
      .bytes();
    const reader = new SshReader(bytes);
    expect([reader.u8(), reader.u32(), reader.u64()]).toEqual([7, 0xfffffffe, 2n ** 64n - 1n]);
    expect([reader.text(), reader.texts()]).toEqual(['grün', ['a', '', 'b']]);
    expect(reader.complete).toBe(false);
    expect(hex(reader.raw(3))).toBe('656e64');
    expect(reader.complete).toBe(true);
  });

  it('returns only empty values after a malformed one', () => {
    const reader = new SshReader(new SshWriter().u32(0xffffffff).raw('abcdefgh').bytes());
    expect([reader.string().length, reader.remaining, reader.u32(), reader.text()]).toEqual([
      0,
      0,
      0,
      '',
    ]);
    expect([reader.texts(), reader.complete]).toEqual([[], false]);
  });

  it.each([
    ['invalid UTF-8', new SshWriter().string(Uint8Array.of(0xff)).bytes(), 'text'],
    ['a list with half a string', new SshWriter().string('\0\0\0\u0005ab').bytes(), 'texts'],
  ] as const)('rejects %s', (_, bytes, read) => {
    const reader = new SshReader(bytes);
    reader[read]();
    expect(reader.complete).toBe(false);
  });
});

describe('the DER codec', () => {
  it.each([0, 1, 127, 128, 255, 256, 65_535, 65_536])('round-trips %i bytes', (size) => {
    const content = new Uint8Array(size).fill(3);
    const reader = new DerReader(der(TAG.octetString, content));
    expect(reader.content(TAG.octetString)).toEqual(content);
    expect(reader.complete).toBe(true);
  });

  it.each([
    ['a length in too many bytes', '0481020101'],
    ['a length with a leading zero', `048200ff${'01'.repeat(255)}`],
    ['an indefinite length', '308001000000'],
    ['a length beyond the end', '0403aaaa'],
    ['a length of four gigabytes', '0484ffffffffaa'],
    ['a length of eight bytes', '04880000000000000001aa'],
    ['a tag of several bytes', '1f810100'],
    ['a tag alone', '04'],
    ['nothing', ''],
  ])('rejects %s', (_, bytes) => {
    const reader = new DerReader(Buffer.from(bytes, 'hex'));
    expect(reader.any()).toMatchObject({ tag: 0, content: new Uint8Array(0) });
    expect([reader.complete, reader.nextTag]).toEqual([false, undefined]);
  });

  it('encodes integers and object identifiers as openssl does', () => {
    expect(hex(derInteger(Uint8Array.of(0, 0, 0x80)))).toBe('02020080');
    expect(hex(derInteger(Uint8Array.of(0)))).toBe('020100');
    expect(hex(derOid('1.3.101.112'))).toBe('06032b6570');
    expect(hex(derOid('1.2.840.113549.1.9.1'))).toBe('06092a864886f70d010901');
    expect(oidText(Buffer.from('2a864886f70d010901', 'hex'))).toBe('1.2.840.113549.1.9.1');
    expect(oidText(Buffer.from('8837', 'hex'))).toBe('2.999');
    expect(hex(derOid('2.999'))).toBe('06028837');
  });

  it('re-encodes every accepted input to the same bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        const reader = new DerReader(bytes);
        const { tag, content, encoded: whole } = reader.any();
        expect(whole.length === 0 || hex(der(tag, content)) === hex(whole)).toBe(true);
      }),
    );
  });
});
