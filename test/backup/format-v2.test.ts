/** Tests backup format version 2, in which each encrypted chunk is bound to its position. */
import { describe, expect, it } from 'vitest';
import type { BackupItem } from '../../src/backup/contents.ts';
import { rechunk } from '../../src/backup/legacy/chunks.ts';
import { decryptBackup } from '../../src/backup/legacy/file.ts';
import { equalSecrets } from '../support/secret.ts';
import { all, fileOf, head, items, passphrase, sourceOf, stream } from './contents.ts';

expect.addEqualityTesters([equalSecrets]);

const MIB = 1_048_576;
/** The size of an encrypted chunk, including its tag. */
const CHUNK = MIB + 16;

/** 3.2 MiB of rows, between a few small items. */
const many = (): BackupItem[] => [
  ...items(),
  ...Array.from({ length: 33 }, (_, i): BackupItem => {
    return { table: 'keys', row: [`c/${i}`, new Uint8Array(100_000).fill(i)] };
  }),
  ...items(),
];

const decrypt = (file: Uint8Array) => decryptBackup(sourceOf(file), [passphrase]);
const codeOf = (file: Uint8Array) =>
  decrypt(file).then(
    () => 'accepted',
    (error: { code?: string }) => error.code,
  );
const joined = (...parts: Uint8Array[]) => new Uint8Array(Buffer.concat(parts));

describe('rechunk', () => {
  it('yields equal chunks except for the last, which is empty only for an empty stream', async () => {
    const cut = async (...lengths: number[]) => {
      const parts = stream(lengths.map((length) => new Uint8Array(length)));
      return (await all(rechunk(parts, 4))).map(({ bytes, last }) => [bytes.length, last]);
    };
    expect(await cut()).toEqual([[0, true]]);
    expect(await cut(1, 0, 2)).toEqual([[3, true]]);
    expect(await cut(4)).toEqual([[4, true]]);
    expect(await cut(3, 2)).toEqual([
      [4, false],
      [1, true],
    ]);
    expect(await cut(9, 3)).toEqual([
      [4, false],
      [4, false],
      [4, true],
    ]);
  });
});

describe('a version 2 backup', async () => {
  const file = await fileOf(many(), { version: 2 });
  const begin = file.length - Math.floor(file.length / CHUNK) * CHUNK;
  const headerLength = 2 + new DataView(file.buffer).getUint16(0);
  const chunk = (i: number) =>
    file.subarray(headerLength + i * CHUNK, headerLength + (i + 1) * CHUNK);

  it('is read in several chunks', async () => {
    expect(file.length).toBeGreaterThan(3 * MIB);
    expect(begin).toBeGreaterThan(0);
    const opened = await decrypt(file);
    expect([opened.head, opened.shares]).toEqual([head(), 4]);
    expect(await all(opened.items())).toEqual(many());
    // A second iteration starts from the beginning.
    expect(await all(opened.items())).toHaveLength(many().length);
  });

  it('is rejected if truncated, even at a chunk boundary', async () => {
    expect(await codeOf(file.subarray(0, headerLength + 2 * CHUNK))).toBe('BAD_MESSAGE');
    expect(await codeOf(file.subarray(0, file.length - 1))).toBe('BAD_MESSAGE');
    expect(await codeOf(file.subarray(0, headerLength - 1))).toBe('BAD_MESSAGE');
    // In the first chunk, tampering is indistinguishable from a wrong passphrase.
    expect(await codeOf(file.subarray(0, headerLength + CHUNK))).toBe('WRONG_PASSPHRASE');
  });

  it('is rejected if chunks are swapped, dropped, repeated or appended', async () => {
    const [first, second, third] = [chunk(0), chunk(1), chunk(2)];
    const rest = file.subarray(headerLength + 3 * CHUNK);
    const of = (...parts: Uint8Array[]) => joined(file.subarray(0, headerLength), ...parts);
    expect(await codeOf(of(first, second, third, rest))).toBe('accepted');
    expect(await codeOf(of(first, third, second, rest))).toBe('BAD_MESSAGE');
    expect(await codeOf(of(first, third, rest))).toBe('BAD_MESSAGE');
    expect(await codeOf(of(first, first, second, third, rest))).toBe('BAD_MESSAGE');
    expect(await codeOf(joined(file, file))).toBe('BAD_MESSAGE');
    expect(await codeOf(joined(file, Uint8Array.of(0)))).toBe('BAD_MESSAGE');
  });

  it('is rejected if a bit is flipped in the header or in any chunk', async () => {
    for (const at of [20, headerLength + 5, headerLength + CHUNK + 5, file.length - 1]) {
      const changed = file.slice();
      changed[at] = (changed[at] ?? 0) ^ 1;
      expect(['WRONG_PASSPHRASE', 'BAD_MESSAGE'], `${at}`).toContain(await codeOf(changed));
    }
  });
});
