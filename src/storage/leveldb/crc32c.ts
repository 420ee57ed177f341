/**
 * CRC-32C (Castagnoli) in the masked form that LevelDB stores, computed by slicing-by-8.
 * @module
 */

const POLYNOMIAL = 0x82f63b78 | 0;
const MASK_DELTA = 0xa282ead8;

const shiftBit = (state: number): number => (state >>> 1) ^ (state & 1 ? POLYNOMIAL : 0);

/** Entry `256 * n + byte` is the remainder of `byte` followed by n zero bytes. */
const TABLE = new Int32Array(8 * 256);
for (let i = 0; i < TABLE.length; i++) {
  let state = TABLE[i - 256] ?? i;
  for (let bit = 0; bit < 8; bit++) state = shiftBit(state);
  TABLE[i] = state;
}

const lookUp = (slice: number, byte: number): number => TABLE[256 * slice + (byte & 255)] as number;
const addByte = (state: number, byte: number): number => (state >>> 8) ^ lookUp(0, state ^ byte);
const mask = (crc: number): number => (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
const unmask = (sum: number): number => ((sum - MASK_DELTA) >>> 17) | ((sum - MASK_DELTA) << 15);

export function checksum(bytes: Uint8Array): number {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  let state = -1;
  let at = 0;
  for (; at + 8 <= length; at += 8) {
    const low = state ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    state =
      lookUp(3, high) ^
      lookUp(2, high >>> 8) ^
      lookUp(1, high >>> 16) ^
      lookUp(0, high >>> 24) ^
      lookUp(7, low) ^
      lookUp(6, low >>> 8) ^
      lookUp(5, low >>> 16) ^
      lookUp(4, low >>> 24);
  }
  for (; at < length; at++) state = addByte(state, view.getUint8(at));
  return mask(~state);
}

/**
 * Single-bit error correction by syndrome search.
 * @returns the bytes for which `stored` was computed, if at most one bit of either has changed.
 */
export function corrected(bytes: Buffer, stored: number): Buffer | undefined {
  const actual = checksum(bytes);
  const difference = actual ^ stored;
  if ((difference & (difference - 1)) === 0) return bytes;
  const syndrome = unmask(actual) ^ unmask(stored);
  for (let bit = 8 * bytes.length - 1, state = POLYNOMIAL; bit >= 0; bit--) {
    if (state === syndrome) return withFlippedBit(bytes, bit);
    state = shiftBit(state);
  }
  return undefined;
}

export function withFlippedBit(bytes: Uint8Array, bit: number): Buffer {
  const copy = Buffer.from(bytes);
  copy[bit >>> 3] = copy.readUInt8(bit >>> 3) ^ (1 << (bit & 7));
  return copy;
}

/** Returns the length of the shortest prefix that is followed by its own checksum. */
export function checksummedLength(bytes: Buffer): number | undefined {
  for (let length = 1, state = -1; length + 4 <= bytes.length; length++) {
    state = addByte(state, bytes.readUInt8(length - 1));
    if (mask(~state) === bytes.readUInt32LE(length)) return length;
  }
  return undefined;
}
