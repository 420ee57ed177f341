/**
 * Frees large buffers without waiting for the garbage collector. V8 lets about 64 MB of them
 * accumulate, and then runs a full collection.
 * @module
 */

/** Detaches the buffer of `bytes`, which becomes empty. A view of a larger buffer is left alone. */
export function free({ buffer, byteLength }: Uint8Array): void {
  if (byteLength > 0 && byteLength === buffer.byteLength) (buffer as ArrayBuffer).transfer(0);
}
