/** Large age files, whose buffers are reused from the file to the output, against stock age. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Decrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, describe, expect, it } from 'vitest';
import { ChunkReader } from '../../../src/base/chunk-reader.ts';
import { encryptAgeFile } from '../../../src/cli/ciphertext/age-file.ts';
import { EncryptedInput } from '../../../src/cli/ciphertext/encrypted-input.ts';
import type { Context } from '../../../src/cli/terminal/context.ts';
import { readInput } from '../../../src/cli/terminal/input.ts';
import { prepareOutput, readParts } from '../../../src/cli/terminal/stream-files.ts';
import { decodeKey } from '../../../src/mpc/protection/recovery-key.ts';
import { lacks } from '../../support/programs.ts';

const CHUNK = 65_536;
const BATCH = 16 * CHUNK;
const home = mkdtempSync(join(tmpdir(), 'bzzz-age-'));
const [file, identityFile] = [join(home, 'input'), join(home, 'identity')];
const identity = await generateX25519Identity();
const recipient = await identityToRecipient(identity);
writeFileSync(identityFile, identity);
afterAll(() => rmSync(home, { recursive: true }));

const age = (input: Uint8Array, ...args: readonly string[]): Buffer =>
  execFileSync('age', args, { input, maxBuffer: 32 * BATCH });

/** Like a pipe, its stdout keeps the parts that it is given. */
async function pipeline(input: Uint8Array) {
  writeFileSync(file, input);
  const written: Uint8Array[] = [];
  const io = { out: { write: (part: Uint8Array) => written.push(part) } };
  const context = { io, signal: new AbortController().signal } as unknown as Context;
  const output = await prepareOutput(context, undefined, { secret: false });
  return { context, output, written };
}

async function encrypt(plain: Uint8Array): Promise<Buffer> {
  const { context, output, written } = await pipeline(plain);
  const input = new ChunkReader(readParts(context, file));
  await output.write(encryptAgeFile(input, [decodeKey('age', recipient)!]));
  return Buffer.concat(written);
}

async function decrypt(sealed: Buffer): Promise<Buffer> {
  const { context, output, written } = await pipeline(sealed);
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  const header = sealed.subarray(0, sealed.indexOf('\n', sealed.indexOf('\n--- ') + 1) + 1);
  await using input = await EncryptedInput.open(context, { file });
  const key = { name: 'files', suite: 'x25519', publicKey: new Uint8Array(), hint: '' };
  const unwrap = () => decrypter.decryptHeader(header);
  await input.decrypt({ ...key, unwrap, open: async () => undefined }, output);
  return Buffer.concat(written);
}

describe.skipIf(lacks('age'))('with stock age', () => {
  const around = (size: number): number[] => [size - 1, size, size + 1];

  // The last size exceeds the plaintext that `decrypt` holds back.
  it.each([0, ...around(CHUNK), ...around(BATCH), BATCH + CHUNK, 2 * BATCH, 18 * BATCH + 1])(
    'a file of %i bytes is exchanged in both directions',
    async (size) => {
      const plain = randomBytes(size);
      expect(age(await encrypt(plain), '-d', '-i', identityFile).equals(plain)).toBe(true);
      expect((await decrypt(age(plain, '-r', recipient))).equals(plain)).toBe(true);
    },
  );
});

it('rejects a large file that is modified, or cut off between two batches', async () => {
  const sealed = await encrypt(randomBytes(2 * BATCH + CHUNK));
  const why = (offset: number) =>
    `it is truncated or was modified after ${offset} bytes of plaintext`;
  await expect(decrypt(sealed.subarray(0, -(CHUNK + 16)))).rejects.toMatchObject({
    why: why(2 * BATCH - CHUNK),
  });
  sealed[sealed.length - 1]! ^= 1;
  await expect(decrypt(sealed)).rejects.toMatchObject({ why: why(2 * BATCH) });
});

it('encrypts a file of any size into one buffer', async () => {
  const { context } = await pipeline(randomBytes(3 * BATCH));
  const input = new ChunkReader(readParts(context, file));
  const buffers = new Set<ArrayBufferLike>();
  for await (const part of encryptAgeFile(input, [])) buffers.add(part.buffer);
  // The other one holds the header.
  expect(buffers.size).toBe(2);
});

it('collects a file that is read in several parts', async () => {
  const bytes = randomBytes(BATCH);
  writeFileSync(file, bytes);
  expect(bytes.equals(await readInput(file, BATCH, () => expect.unreachable()))).toBe(true);
});
