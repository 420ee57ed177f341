/** Tests the format of content that is encrypted to a list of members. */
import { createHash, createHmac } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import sodium from 'libsodium-wrappers-sumo';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId } from '../../../src/base/brands.ts';
import { ChunkReader } from '../../../src/base/chunk-reader.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { type KeyUnwrapper, newEncryptionKey } from '../../../src/ucxl/encrypted/keys.ts';
import { encodeCovered, readPreamble } from '../../../src/ucxl/encrypted/preamble.ts';
import {
  decrypt,
  encrypt,
  encryptedBytes,
  maxPlaintextBytes,
} from '../../../src/ucxl/encrypted/stream.ts';
import {
  CLUSTER,
  concatenated,
  decrypted,
  encryptedFor,
  inParts,
  member,
  PAGE,
} from './support.ts';
import { VECTORS } from './vectors.ts';

/** The size of a chunk before and after encryption. */
const CHUNK = 65_536;
const ENCRYPTED_CHUNK = CHUNK + 17;
const STREAM_HEADER = 24;

let ann: KeyUnwrapper;
let ben: KeyUnwrapper;
let eve: KeyUnwrapper;
beforeAll(async () => {
  [ann, ben, eve] = await Promise.all([member(1), member(2), member(3)]);
});

const bytes = (length: number): Uint8Array => Uint8Array.from({ length }, (_, i) => (i * 7) % 251);
const preambleOf = (encrypted: Uint8Array): number =>
  18 + new DataView(encrypted.buffer, encrypted.byteOffset).getUint32(14) + 32;

describe('A4: encrypted content', () => {
  it.each([0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK])(
    'round-trips at %i bytes',
    async (length) => {
      const encrypted = await encryptedFor([ann.self, ben.self], bytes(length));
      expect(await decrypted(ann, encrypted)).toEqual(bytes(length));
      expect(await decrypted(ben, encrypted)).toEqual(bytes(length));
      const chunks = Math.max(1, Math.ceil(length / CHUNK));
      expect(encrypted.length).toBe(preambleOf(encrypted) + STREAM_HEADER + length + 17 * chunks);
    },
  );

  it('cannot be decrypted by others, who can see only its readers and its address', async () => {
    const encrypted = await encryptedFor([ann.self, ben.self], bytes(100));
    expect(await decrypted(eve, encrypted)).toBeUndefined();
    const { at, readers } = readPreamble(encrypted.subarray(0, preambleOf(encrypted)));
    expect(at).toBe(PAGE);
    expect(readers.map(({ peer }) => peer)).toEqual([ann.self, ben.self]);
  });

  it('is randomized, so equal plaintexts cannot be recognized', async () => {
    const [one, other] = await Promise.all([
      encryptedFor([ann.self], bytes(100)),
      encryptedFor([ann.self], bytes(100)),
    ]);
    expect(one).not.toEqual(other);
  });

  it.each(VECTORS)(
    'from a stored test vector decrypts: $plain',
    async ({ plain, sealed: encrypted }) => {
      const stored = new Uint8Array(Buffer.from(encrypted, 'base64'));
      for (const reader of [ann, ben]) {
        expect(Buffer.from((await decrypted(reader, stored)) ?? []).toString()).toBe(plain);
      }
      expect(await decrypted(eve, stored)).toBeUndefined();
    },
  );
});

describe('A4: decryption rejects', () => {
  it('a change to any single byte', async () => {
    const encrypted = await encryptedFor([ann.self, ben.self], bytes(40));
    for (let i = 0; i < encrypted.length; i++) {
      const altered = encrypted.slice();
      altered[i] = (altered[i] ?? 0) ^ 1;
      const seen = await decrypted(ann, altered).catch(({ code }: { code: string }) => code);
      // Changing the magic or a reader's id makes the content look unencrypted or not for us.
      expect([i, seen === undefined || seen === 'BAD_MESSAGE']).toEqual([i, true]);
    }
  });

  it('truncation, even at a chunk boundary', async () => {
    const encrypted = await encryptedFor([ann.self], bytes(3 * CHUNK + 5));
    const begin = preambleOf(encrypted) + STREAM_HEADER;
    const boundaries = [0, 1, 2, 3].map((n) => begin + n * ENCRYPTED_CHUNK);
    for (const end of [begin - 1, ...boundaries, begin + 3, encrypted.length - 1]) {
      await expect(decrypted(ann, encrypted.slice(0, end)), `${end}`).rejects.toMatchObject({
        code: 'BAD_MESSAGE',
      });
    }
  });

  it('chunks that are swapped, omitted, repeated, or taken from other content', async () => {
    const encrypted = await encryptedFor([ann.self], bytes(3 * CHUNK + 5));
    const other = await encryptedFor([ann.self], bytes(3 * CHUNK + 5));
    const begin = preambleOf(encrypted) + STREAM_HEADER;
    const chunk = (n: number, of = encrypted) =>
      of.subarray(begin + n * ENCRYPTED_CHUNK, begin + (n + 1) * ENCRYPTED_CHUNK);
    const orders = [
      [chunk(1), chunk(0), chunk(2), chunk(3)],
      [chunk(0), chunk(2), chunk(3)],
      [chunk(0), chunk(0), chunk(1), chunk(2), chunk(3)],
      [chunk(0), chunk(1), chunk(2), chunk(3), chunk(3)],
      [chunk(0), chunk(1, other), chunk(2), chunk(3)],
    ];
    const same = Buffer.concat([
      encrypted.subarray(0, begin),
      ...[0, 1, 2, 3].map((n) => chunk(n)),
    ]);
    expect(await decrypted(ann, same)).toEqual(bytes(3 * CHUNK + 5));
    for (const [i, chunks] of orders.entries()) {
      const altered = Buffer.concat([encrypted.subarray(0, begin), ...chunks]);
      await expect(decrypted(ann, altered), `${i}`).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    }
  });

  it('a substituted address or reader list', async () => {
    const encrypted = await encryptedFor([ann.self], bytes(40));
    const length = preambleOf(encrypted);
    const { readers, check } = readPreamble(encrypted.subarray(0, length));
    const stream = encrypted.subarray(length);
    const elsewhere = 'ucxl://shared:notes@lab:public/page.md';
    for (const covered of [
      encodeCovered(elsewhere, readers),
      encodeCovered(PAGE, [...readers, { peer: eve.self, box: new Uint8Array(80) }]),
    ]) {
      const altered = Buffer.concat([covered, check, stream]);
      await expect(decrypted(ann, altered)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    }
  });

  it('content from another cluster', async () => {
    const encrypted = await encryptedFor([ann.self], bytes(40));
    const other = 'd1'.repeat(32) as ClusterId;
    await expect(decrypted(ann, encrypted, other)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });

  it('a secret that differs between readers', async () => {
    const mine = await encryptedFor([ann.self], bytes(40));
    const theirs = await encryptedFor([ben.self], bytes(40));
    const boxOf = (encrypted: Uint8Array) =>
      readPreamble(encrypted.subarray(0, preambleOf(encrypted))).readers;
    const { check } = readPreamble(mine.subarray(0, preambleOf(mine)));
    const covered = encodeCovered(PAGE, [...boxOf(mine), ...boxOf(theirs)]);
    const preamble = readPreamble(new Uint8Array(Buffer.concat([covered, check])));
    for (const reader of [ann, ben]) {
      expect(() => reader.unwrap(CLUSTER, preamble)).toThrow(/cannot decrypt the content/);
    }
  });
});

it('derives the key and the check as documented', () => {
  const encrypted = new Uint8Array(Buffer.from(VECTORS[1]?.sealed ?? '', 'base64'));
  const preamble = readPreamble(encrypted.subarray(0, preambleOf(encrypted)));
  const pair = sodium.crypto_sign_seed_keypair(new Uint8Array(32).fill(1));
  const secret = sodium.crypto_box_seal_open(
    preamble.readers[0]?.box ?? new Uint8Array(),
    sodium.crypto_sign_ed25519_pk_to_curve25519(pair.publicKey),
    sodium.crypto_sign_ed25519_sk_to_curve25519(pair.privateKey),
  );
  // Compute HKDF step by step as in RFC 5869, with an all-zero salt.
  const hmac = (key: Uint8Array, ...parts: readonly Uint8Array[]): Buffer =>
    createHmac('sha256', key).update(Buffer.concat(parts)).digest();
  const info = Buffer.concat([
    Buffer.from(`bzzz/${CLUSTER}/sealed/1`),
    createHash('sha256').update(preamble.covered).digest(),
  ]);
  const prk = hmac(new Uint8Array(32), secret);
  const first = hmac(prk, info, Uint8Array.of(1));
  const second = hmac(prk, first, info, Uint8Array.of(2));
  expect(first.equals(ann.unwrap(CLUSTER, preamble) ?? new Uint8Array())).toBe(true);
  expect(second.equals(preamble.check)).toBe(true);
});

it('never mistakes arbitrary bytes for valid encrypted content', async () => {
  const magic = Buffer.from('bzzz/sealed/1\n');
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.boolean(), async (tail, begins) => {
      const content = begins ? Buffer.concat([magic, tail]) : tail;
      const seen = await decrypted(ann, new Uint8Array(content)).catch(
        ({ code }: { code: string }) => code,
      );
      expect([undefined, 'BAD_MESSAGE']).toContain(seen);
    }),
  );
});

it('streams content in bounded memory', async () => {
  const encryptionKey = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
  const max = maxPlaintextBytes(encryptionKey);
  expect(encryptedBytes(encryptionKey, max)).toBe(LIMITS.chunkedBytes);
  const size = 32 * 1_048_576;
  const PART = 100_000;
  const part = bytes(PART);
  const plain = async function* () {
    for (let left = size; left > 0; left -= PART) yield part.subarray(0, left);
  };
  let length = 0;
  const counted = async function* (parts: AsyncIterable<Uint8Array>) {
    for await (const one of parts) {
      length += one.length;
      yield one;
    }
  };
  const reader = new ChunkReader(counted(encrypt(encryptionKey, plain())));
  await reader.take(encryptionKey.preamble.length);
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  const live = async (): Promise<number> => {
    collect();
    // Buffers are freed in the background, so pause before measuring.
    await setTimeout(20);
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const before = await live();
  let most = 0;
  let given = 0;
  for await (const one of decrypt(encryptionKey.key, reader)) {
    expect(one[0]).toBe(part[given % PART]);
    given += one.length;
    if (given % (8 * 1_048_576) < one.length) most = Math.max(most, (await live()) - before);
  }
  expect(given).toBe(size);
  expect(length).toBe(encryptedBytes(encryptionKey, size));
  expect(most).toBeLessThan(2 * 1_048_576);
});

it('rechunks a stream correctly for any input and output sizes', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat({ max: 40 }), { minLength: 1 }),
      fc.array(fc.nat({ max: 60 })),
      async (parts, wanted) => {
        const all = bytes(parts.reduce((sum, size) => sum + size, 0));
        let from = 0;
        const content = new ChunkReader(
          (async function* () {
            for (const size of parts) {
              from += size;
              yield all.subarray(from - size, from);
            }
          })(),
        );
        const got: Uint8Array[] = [];
        for (const size of wanted) {
          const seen = new Uint8Array(await content.peek(size));
          const taken = await content.take(size);
          expect(taken).toEqual(seen);
          got.push(taken);
        }
        got.push(await concatenated(content.rest()));
        expect(Buffer.concat(got).equals(all)).toBe(true);
      },
    ),
  );
  expect(await concatenated(new ChunkReader(inParts(bytes(10), 3)).rest())).toEqual(bytes(10));
});
