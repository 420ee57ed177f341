/**
 * Challenge-response proof of storage: a hash over a fresh nonce and every byte of the content. A
 * member cannot compute the hash in advance, so it must read all of the content, but it sends only
 * 32 bytes.
 * @module
 */
import { createHash } from 'node:crypto';

export const NONCE_BYTES = 16;

/**
 * @param load reads a block from disk by its CID.
 * @returns the SHA-256 hash of the nonce and the blocks in order, or undefined if a block is
 * missing.
 */
export async function storageProof(
  nonce: Uint8Array,
  chunks: readonly string[],
  load: (cid: string) => Promise<Uint8Array | undefined>,
): Promise<Uint8Array | undefined> {
  const hash = createHash('sha256').update(nonce);
  for (const cid of chunks) {
    const block = await load(cid);
    if (block === undefined) return undefined;
    hash.update(block);
  }
  return new Uint8Array(hash.digest());
}
