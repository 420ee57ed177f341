import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { passphraseCandidates } from '../../../src/mpc/keys/passphrase.ts';

const forms = (...bytes: Uint8Array[]) =>
  passphraseCandidates(new Uint8Array(Buffer.concat(bytes))).map((form) => [...form]);
const words = [...utf8Bytes('word')];

describe('the possible forms of a passphrase', () => {
  it('are one for plain text: the bytes without one line end', () => {
    for (const end of ['', '\n', '\r\n', '\r']) {
      expect(forms(utf8Bytes(`word${end}`))).toEqual([words]);
    }
    expect(forms(utf8Bytes('word\n\n'))).toEqual([[...words, 0x0a]]);
    expect(forms(utf8Bytes(' word '))).toEqual([[0x20, ...words, 0x20]]);
  });

  it('are the text and the unchanged bytes if there is a byte order mark', () => {
    expect(forms(utf8Bytes('\ufeffword\r\n'))).toEqual([words, [0xef, 0xbb, 0xbf, ...words]]);
    const wide = Buffer.from('\ufeffword\r\n', 'utf16le');
    expect(forms(wide)).toEqual([words, [...wide]]);
    // Of UTF-16 in this order the last byte is a line feed, and was cut off.
    const other = Buffer.from('\ufeffword\r\n', 'utf16le').swap16();
    expect(forms(other)).toEqual([words, [...other.subarray(0, -1)]]);
  });

  it('are the unchanged bytes if no valid text follows the byte order mark', () => {
    expect(forms(Uint8Array.of(0xff, 0xfe, 0x41))).toEqual([[0xff, 0xfe, 0x41]]);
    expect(forms(Uint8Array.of(0xff, 0xfe, 0x00, 0xd8))).toEqual([[0xff, 0xfe, 0x00, 0xd8]]);
    expect(forms(utf8Bytes('\ufeff'))).toEqual([[0xef, 0xbb, 0xbf]]);
  });

  it('are none for an empty file', () => {
    expect(forms(new Uint8Array())).toEqual([]);
    expect(forms(utf8Bytes('\r\n'))).toEqual([]);
  });
});
