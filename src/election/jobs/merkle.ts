/**
 * The Merkle tree hash of RFC 6962, section 2.1, used for snapshots of the job table. Leaves and
 * inner nodes are hashed with different prefixes, so that an inner node cannot pass as a leaf.
 * @module
 */
import { createHash } from 'node:crypto';

const LEAF = new Uint8Array([0]);
const NODE = new Uint8Array([1]);

const hash = (...parts: readonly Uint8Array[]): Uint8Array => {
  const sum = createHash('sha256');
  for (const part of parts) sum.update(part);
  return new Uint8Array(sum.digest());
};

/** Returns the 32-byte hash of a leaf. */
export const leafHash = (bytes: Uint8Array): Uint8Array => hash(LEAF, bytes);

/** Returns the 32-byte root of the leaf hashes. An empty tree has the hash of the empty string. */
export function merkleRoot(leaves: readonly Uint8Array[]): Uint8Array {
  if (leaves.length === 0) return hash();
  const [first] = leaves;
  if (leaves.length === 1 && first !== undefined) return first;
  // The largest power of two below the number of leaves.
  const split = 2 ** (31 - Math.clz32(leaves.length - 1));
  return hash(NODE, merkleRoot(leaves.slice(0, split)), merkleRoot(leaves.slice(split)));
}
