/**
 * A free list of buffers for blocks. The kernel must map and clear the pages of a new buffer, which
 * costs several times as much as filling it.
 * @module
 */
import { free } from '../../base/free.ts';
import { LIMITS } from '../../base/limits.ts';

const MAX_SPARE_BYTES = 8 * 1_048_576;
const SIZES: readonly number[] = [LIMITS.chunkBytes, LIMITS.largeChunkBytes];

/** By size. The references are weak, so an idle daemon keeps no buffers. */
const spares = new Map(SIZES.map((size): [number, WeakRef<ArrayBuffer>[]] => [size, []]));
const lent = new WeakSet<ArrayBufferLike>();

/** Returns a buffer that may still contain another block. */
export function blockBuffer(size: number): Uint8Array {
  const buffer = spares.get(size)?.pop()?.deref() ?? new ArrayBuffer(size);
  lent.add(buffer);
  return new Uint8Array(buffer);
}

/**
 * Returns the buffer of `bytes` to the list. It is detached, so that a stale view becomes empty and
 * never shows another block. Buffers from elsewhere, such as the database, are left alone.
 */
export function recycle(bytes: Uint8Array): void {
  if (!lent.delete(bytes.buffer)) return;
  const buffer = bytes.buffer as ArrayBuffer;
  const list = spares.get(buffer.byteLength);
  if (list === undefined || list.length * buffer.byteLength >= MAX_SPARE_BYTES) free(bytes);
  else list.push(new WeakRef(buffer.transfer()));
}
