/**
 * Challenge-response proof of storage: a hash of every byte of the content, keyed with a fresh nonce.
 *
 * The proof needs the whole content. Poly1305 takes the content as the coefficients of a polynomial,
 * and evaluates it at a point that the nonce selects. The values at different points form a
 * Reed-Solomon code, so anything that can answer most challenges also suffices to reconstruct the
 * content. Block hashes and earlier proofs do not. The member knows the key and could construct other
 * data with the same proof, but only if it knew the proof already.
 *
 * A proof shows that the content was available to the member after the challenge. It cannot show that
 * the member will keep it, or that no other member helped. Repair passes sample the replicas later.
 * @module
 */
import { createHash } from 'node:crypto';
import { universalHash } from '../../base/universal-hash.ts';
import { recycle } from './block-buffers.ts';
import type { BlockList } from './list.ts';

export const NONCE_BYTES = 16;

/**
 * @param load reads a block from disk by its CID, into a buffer that the caller then owns.
 * @returns undefined if a block is missing.
 */
export async function storageProof(
  nonce: Uint8Array,
  list: BlockList,
  load: (cid: string) => Promise<Uint8Array | undefined>,
): Promise<Uint8Array | undefined> {
  const hash = universalHash(createHash('sha256').update(nonce).digest());
  for (const cid of list.chunks) {
    const block = await load(cid);
    if (block === undefined) return undefined;
    hash.update(block);
    recycle(block);
  }
  return new Uint8Array(hash.digest());
}
