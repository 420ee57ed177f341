/** The ways in which a Byzantine member corrupts cluster messages. */
import { decode, encode } from '@ipld/dag-cbor';
import type { Rng } from '../../sim/random.ts';

/** Turns a captured message into a bad one. */
export type Corruption = (sample: Uint8Array, rng: Rng) => Uint8Array;

export const noise = (length: number, rng: Rng): Uint8Array =>
  Uint8Array.from({ length }, () => rng.below(256));

/** Every result fits in one frame. */
export const CORRUPTIONS = {
  repeated: (sample) => sample,
  garbage: (_sample, rng) => noise(rng.below(2_048), rng),
  cut: (sample, rng) => sample.subarray(0, rng.below(sample.length + 1)),
  altered: (sample, rng) => {
    const bytes = sample.slice();
    const at = rng.below(bytes.length);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << rng.below(8));
    return bytes;
  },
  // Well-formed, but with one field changed.
  false: (sample, rng) => {
    try {
      return encode(falsified(decode(sample), rng));
    } catch {
      // Not every topic uses CBOR.
      return noise(sample.length, rng);
    }
  },
} satisfies Record<string, Corruption>;

function falsified(value: unknown, rng: Rng): unknown {
  if (typeof value === 'number') return rng.pick([0, 1, value + 1, 2 ** 32, 2 ** 47, 2 ** 53 - 1]);
  if (typeof value === 'string') return rng.pick(['', `${value}x`, 'x'.repeat(4_096)]);
  if (typeof value === 'boolean') return !value;
  if (value instanceof Uint8Array) return CORRUPTIONS.altered(value, rng);
  if (Array.isArray(value) && value.length > 0) {
    const at = rng.below(value.length);
    const other = falsified(value[at], rng);
    return rng.chance(0.2) ? Array(1_000).fill(value[at]) : value.with(at, other);
  }
  if (typeof value === 'object' && value !== null && Object.keys(value).length > 0) {
    const [name, old] = rng.pick(Object.entries(value));
    return { ...value, [name]: falsified(old, rng) };
  }
  return 1;
}
