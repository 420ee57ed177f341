/**
 * Challenge-response proof of storage: a hash over a fresh nonce and every byte of the content. A
 * member cannot compute the hash in advance, so it must read all of the content, but it sends only
 * 32 bytes.
 * @module
 */
import { createHash } from 'node:crypto';
import { free } from '../../base/free.ts';
import { type BlockList, chunkSize } from './list.ts';

export const NONCE_BYTES = 16;

/**
 * @param load reads a block from disk by its CID, into `scratch` if it can.
 * @returns the SHA-256 hash of the nonce and the blocks in order, or undefined if a block is
 * missing.
 */
export async function storageProof(
  nonce: Uint8Array,
  list: BlockList,
  load: (cid: string, scratch: Uint8Array) => Promise<Uint8Array | undefined>,
): Promise<Uint8Array | undefined> {
  const hash = createHash('sha256').update(nonce);
  let scratch = new Uint8Array();
  for (const [i, cid] of list.chunks.entries()) {
    if (scratch.length < chunkSize(list, i)) scratch = new Uint8Array(chunkSize(list, i));
    const block = await load(cid, scratch);
    if (block === undefined) return undefined;
    hash.update(block);
  }
  free(scratch);
  return new Uint8Array(hash.digest());
}
