/**
 * The protocol's random oracles: tagged SHA-256, and SHAKE128 for longer outputs. Each use has its
 * own tag.
 * @module
 */
import { hash } from 'node:crypto';
import { taggedHash } from '../../base/bytes.ts';

/** A number is hashed as decimal text. */
type Part = Uint8Array | string | number;

export const digest = (tag: string, ...parts: readonly Part[]): Uint8Array =>
  taggedHash(
    `bzzz/ecdsa/1/${tag}`,
    ...parts.map((part) => (typeof part === 'number' ? String(part) : part)),
  );

/** SHAKE128 of a tagged hash. The result has its own buffer, so it can be viewed as words. */
export const expand = (outputLength: number, tag: string, ...parts: readonly Part[]): Uint8Array =>
  new Uint8Array(
    hash('shake128', digest(tag, ...parts), { outputLength, outputEncoding: 'buffer' }),
  );

/** Returns the concatenation of SHAKE128(key, j as two bytes, item j) for all items of a list. */
export function expandEach(
  key: Uint8Array,
  items: Uint8Array,
  itemBytes: number,
  outputLength: number,
): Uint8Array {
  const count = items.length / itemBytes;
  const output = Buffer.alloc(count * outputLength);
  const input = Buffer.alloc(key.length + 2 + itemBytes);
  // Node returns a short string three times as fast as a buffer.
  const options = { outputLength, outputEncoding: 'binary' } as const;
  input.set(key);
  for (let j = 0; j < count; j++) {
    input.writeUInt16BE(j, key.length);
    for (let k = 0; k < itemBytes; k++) input[key.length + 2 + k] = items[j * itemBytes + k] ?? 0;
    output.write(hash('shake128', input, options), j * outputLength, 'binary');
  }
  input.fill(0);
  return output;
}
