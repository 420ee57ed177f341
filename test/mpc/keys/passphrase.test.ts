/** Tests how the candidate passphrases are derived from the bytes of a passphrase file. */
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { passphraseFile } from '../../../src/mpc/keys/keyfile.ts';
import { passphraseCandidates } from '../../../src/mpc/legacy/passphrases.ts';

const candidates = (...bytes: Uint8Array[]) =>
  passphraseCandidates(new Uint8Array(Buffer.concat(bytes))).map((form) => [...form]);
const words = [...utf8Bytes('word')];

describe('new data', () => {
  async function read(content: string | Uint8Array): Promise<number[][]> {
    using dir = mkdtempDisposableSync(join(tmpdir(), 'bzzz-passphrase-'));
    const path = join(dir.path, 'passphrase');
    writeFileSync(path, content, { mode: 0o600 });
    return (await passphraseFile(path).read(true)).map((one) => [...one]);
  }

  it('has one passphrase, however the text was saved', async () => {
    for (const file of ['word', '\ufeff word \r\n\r\n', Buffer.from('\ufeffword\r\n', 'utf16le')])
      expect(await read(file)).toEqual([words]);
  });

  it('uses every byte of a file that is not text', async () => {
    expect(await read(Uint8Array.of(0x20, 0xe9, 0x20))).toEqual([[0x20, 0xe9, 0x20]]);
  });

  it('is not encrypted under white space', async () => {
    await expect(read('  \n')).rejects.toThrow('is empty');
  });
});

describe('passphraseCandidates', () => {
  it('returns plain text without one trailing line ending', () => {
    for (const end of ['', '\n', '\r\n', '\r']) {
      expect(candidates(utf8Bytes(`word${end}`))).toEqual([words]);
    }
  });

  it.each(['word\n', 'word ', ' word', '\r\nword\t', 'word\u00a0', '\u200bword'])(
    'returns %j without its invisible characters first, and then as it is',
    (text) => {
      expect(candidates(utf8Bytes(`${text}\n`))).toEqual([words, [...utf8Bytes(text)]]);
    },
  );

  it('returns both Unicode forms, with the composed one first', () => {
    const forms = [utf8Bytes('caf\u00e9'), utf8Bytes('cafe\u0301')];
    for (const form of forms) expect(candidates(form)).toEqual(forms.map((one) => [...one]));
  });

  it('keeps a passphrase that is only white space', () => {
    expect(candidates(utf8Bytes('  \n'))).toEqual([[0x20, 0x20]]);
  });

  it('returns the decoded text and the raw bytes if there is a byte order mark', () => {
    expect(candidates(utf8Bytes('\ufeffword\r\n'))).toEqual([words, [0xef, 0xbb, 0xbf, ...words]]);
    const wide = Buffer.from('\ufeffword\r\n', 'utf16le');
    expect(candidates(wide)).toEqual([words, [...wide]]);
    // In big-endian UTF-16 the last byte is a line feed, which is stripped from the raw bytes.
    const other = Buffer.from('\ufeffword\r\n', 'utf16le').swap16();
    expect(candidates(other)).toEqual([words, [...other.subarray(0, -1)]]);
  });

  it('returns the raw bytes first if they are not valid text', () => {
    for (const bytes of [
      [0xff, 0xfe, 0x41],
      [0xff, 0xfe, 0x00, 0xd8],
      [0x20, 0xe9, 0x20],
    ]) {
      expect(candidates(Uint8Array.from(bytes))[0]).toEqual(bytes);
    }
    expect(candidates(Uint8Array.of(0xe9))).toEqual([[0xe9], [...utf8Bytes('\u00e9')]]);
    expect(candidates(utf8Bytes('\ufeff'))).toEqual([[0xef, 0xbb, 0xbf]]);
  });

  it('also returns the text of UTF-16 without a byte order mark', () => {
    expect(candidates(Buffer.from('word\r\n', 'utf16le'))).toContainEqual(words);
  });

  it('returns nothing for an empty file', () => {
    expect(candidates(new Uint8Array())).toEqual([]);
    expect(candidates(utf8Bytes('\r\n'))).toEqual([]);
  });
});
