/** Test helpers: members with deterministic identities, and content encrypted to them. */
import { generateKeyPairFromSeed } from '@libp2p/crypto/keys';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import { ChunkReader } from '../../../src/base/chunk-reader.ts';
import {
  type KeyUnwrapper,
  keyUnwrapper,
  newEncryptionKey,
} from '../../../src/ucxl/encrypted/keys.ts';
import { peekPreamble, readPreamble } from '../../../src/ucxl/encrypted/preamble.ts';
import { decrypt, encrypt } from '../../../src/ucxl/encrypted/stream.ts';

export const CLUSTER = 'c1'.repeat(32) as ClusterId;
export const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';

export const member = async (seed: number): Promise<KeyUnwrapper> =>
  keyUnwrapper(await generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(seed)));

export async function* inParts(bytes: Uint8Array, size = bytes.length): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

export async function concatenated(parts: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const part of parts) all.push(part);
  return new Uint8Array(Buffer.concat(all));
}

export const encryptedFor = (
  readers: readonly PeerId[],
  plain: Uint8Array,
  at = PAGE,
): Promise<Uint8Array> =>
  concatenated(encrypt(newEncryptionKey(CLUSTER, at, readers), inParts(plain, 50_000)));

/**
 * Decrypts as a reader's host does.
 * @returns undefined if the content is not encrypted, or not encrypted to this reader.
 */
export async function decrypted(
  reader: KeyUnwrapper,
  encrypted: Uint8Array,
  clusterId = CLUSTER,
): Promise<Uint8Array | undefined> {
  const content = new ChunkReader(inParts(encrypted, 10_000));
  const preamble = await peekPreamble(content);
  if (preamble === undefined) return undefined;
  await content.take(preamble.length);
  const key = reader.unwrap(clusterId, readPreamble(preamble));
  return key === undefined ? undefined : concatenated(decrypt(key, content));
}
