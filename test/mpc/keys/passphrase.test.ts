/** Tests how the candidate passphrases are derived from the bytes of a passphrase file. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { passphraseCandidates } from '../../../src/mpc/keys/passphrase.ts';

const candidates = (...bytes: Uint8Array[]) =>
  passphraseCandidates(new Uint8Array(Buffer.concat(bytes))).map((form) => [...form]);
const words = [...utf8Bytes('word')];

describe('passphraseCandidates', () => {
  it('returns plain text without one trailing line ending', () => {
    for (const end of ['', '\n', '\r\n', '\r']) {
      expect(candidates(utf8Bytes(`word${end}`))).toEqual([words]);
    }
    expect(candidates(utf8Bytes('word\n\n'))).toEqual([[...words, 0x0a]]);
    expect(candidates(utf8Bytes(' word '))).toEqual([[0x20, ...words, 0x20]]);
  });

  it('returns the decoded text and the raw bytes if there is a byte order mark', () => {
    expect(candidates(utf8Bytes('\ufeffword\r\n'))).toEqual([words, [0xef, 0xbb, 0xbf, ...words]]);
    const wide = Buffer.from('\ufeffword\r\n', 'utf16le');
    expect(candidates(wide)).toEqual([words, [...wide]]);
    // In big-endian UTF-16 the last byte is a line feed, which is stripped from the raw bytes.
    const other = Buffer.from('\ufeffword\r\n', 'utf16le').swap16();
    expect(candidates(other)).toEqual([words, [...other.subarray(0, -1)]]);
  });

  it('returns only the raw bytes if no valid text follows the byte order mark', () => {
    expect(candidates(Uint8Array.of(0xff, 0xfe, 0x41))).toEqual([[0xff, 0xfe, 0x41]]);
    expect(candidates(Uint8Array.of(0xff, 0xfe, 0x00, 0xd8))).toEqual([[0xff, 0xfe, 0x00, 0xd8]]);
    expect(candidates(utf8Bytes('\ufeff'))).toEqual([[0xef, 0xbb, 0xbf]]);
  });

  it('returns nothing for an empty file', () => {
    expect(candidates(new Uint8Array())).toEqual([]);
    expect(candidates(utf8Bytes('\r\n'))).toEqual([]);
  });
});
