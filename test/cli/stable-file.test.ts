/** Every reader of a user's file notices that the file changes. */
import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { withUpload } from '../../src/cli/commands/content/upload.ts';
import type { Context } from '../../src/cli/terminal/context.ts';
import { forEachChunk, readInput } from '../../src/cli/terminal/input.ts';
import { readParts } from '../../src/cli/terminal/stream-files.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-stable-'));
afterAll(() => rmSync(dir, { recursive: true }));
const file = join(dir, 'data');
const SIZE = 2_000_000;
beforeEach(() => {
  writeFileSync(file, Buffer.alloc(SIZE));
  // The kernel's timestamps are too coarse to tell two quick writes apart.
  utimesSync(file, 1_000, 1_000);
});

const tooLarge = () => new BzzzError('TOO_LARGE', 'too large');
const stdin = Readable.from([]);
type OnPart = (part: Uint8Array) => void;

async function drain(parts: AsyncIterable<Uint8Array>, onPart: OnPart): Promise<void> {
  for await (const part of parts) onPart(part);
}

async function redirected(use: (stdin: Readable) => Promise<void>): Promise<void> {
  await using handle = await open(file);
  await use(handle.createReadStream({ autoClose: false }));
}

const put = (path: string | undefined, input: Readable, onPart: OnPart) =>
  withUpload(
    path,
    { stdin: input },
    { encode: (parts) => parts, encodedBytes: (bytes) => bytes, maxBytes: 2 * SIZE, tooLarge },
    () => {},
    (upload) => drain(upload.read(), onPart),
  );
const encrypt = (path: string, input: Readable, onPart: OnPart) =>
  drain(readParts({ io: { stdin: input } } as unknown as Context, path), onPart);

const READERS: Readonly<Record<string, (onPart: OnPart) => Promise<void>>> = {
  'put --file': (onPart) => put(file, stdin, onPart),
  'put -': (onPart) => redirected((input) => put(undefined, input, onPart)),
  'encrypt --file': (onPart) => encrypt(file, stdin, onPart),
  'encrypt -': (onPart) => redirected((input) => encrypt('-', input, onPart)),
  'sign --file': (onPart) => forEachChunk({ file }, undefined, stdin, onPart),
  'sign -': (onPart) => redirected((input) => forEachChunk({}, '-', input, onPart)),
};

describe.each(Object.entries(READERS))('%s', (_, read) => {
  async function readWhile(change: () => void): Promise<{ bytes: number; error?: string }> {
    let bytes = 0;
    const onPart: OnPart = ({ length }) => {
      if (bytes === 0) change();
      bytes += length;
    };
    return read(onPart).then(
      () => ({ bytes }),
      ({ message }: Error) => ({ bytes, error: message }),
    );
  }

  it.each([
    ['is rewritten in place', () => writeFileSync(file, 'new', { flag: 'r+' })],
    ['grows', () => appendFileSync(file, 'more')],
    ['shrinks', () => truncateSync(file, 0)],
  ])('fails before the last part if the file %s', async (_, change) => {
    const { bytes, error } = await readWhile(change);
    expect(error).toMatch(/(changed|was truncated) while it was being read$/);
    expect(bytes).toBeLessThan(SIZE);
  });

  it('reads a file to its end although it is replaced', async () => {
    writeFileSync(`${file}.new`, 'new');
    expect(await readWhile(() => renameSync(`${file}.new`, file))).toEqual({ bytes: SIZE });
  });
});

it('reads devices, and files that report no size', async () => {
  for (const path of ['/proc/version', '/dev/null']) {
    expect(Buffer.from(await readInput(path, 4_096, tooLarge))).toEqual(readFileSync(path));
  }
  await expect(readInput('/dev/zero', SIZE, tooLarge)).rejects.toThrow('too large');
});
