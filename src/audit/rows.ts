/**
 * The rows of the audit log in the node's store: their names, and reading them in both directions.
 *
 * | key            | value                                            |
 * | -------------- | ------------------------------------------------ |
 * | `r/<number>`   | a row                                            |
 * | `s/<number>`   | the seal of the row with that number             |
 * | `floor`        | signature on the last row that was moved away    |
 * | `w/…`          | seals of other hosts, see witness.ts             |
 *
 * Numbers have 12 hex digits, so that they are in order and the first ten name a block.
 * @module
 */
import type { ClusterId, PeerId } from '../base/brands.ts';
import type { KeyValue } from '../base/ports.ts';
import type { Head } from './row.ts';
import { beginningOf, openSeal } from './seal.ts';

const DIGITS = 12;
const BLOCK = 256;

const hexOf = (seq: number): string => seq.toString(16).padStart(DIGITS, '0');
export const rowKey = (seq: number): string => `r/${hexOf(seq)}`;
export const sealKey = (seq: number): string => `s/${hexOf(seq)}`;
export const FLOOR = 'floor';

/** What comes before the first row. A floor that this host did not sign counts as none. */
export async function floorOf(kv: KeyValue, clusterId: ClusterId, self: PeerId): Promise<Head> {
  const seal = await kv.get(FLOOR);
  try {
    const { signer, seq, hash } = openSeal(clusterId, seal ?? new Uint8Array(), { use: 'floor' });
    if (signer === self) return { seq, hash };
  } catch {
    // Missing or damaged: the verification finds that the first rows are gone.
  }
  return beginningOf(clusterId, self);
}

export type Stored = readonly [seq: number, bytes: Uint8Array];

/** Entries of `r/` or `s/` with at least the number `from`, in order. */
export async function* entriesFrom(
  kv: KeyValue,
  kind: 'r' | 's',
  from: number,
): AsyncGenerator<Stored> {
  const begin = hexOf(from);
  const read = async function* (prefix: string): AsyncGenerator<Stored> {
    for await (const [key, bytes] of kv.entries(`${kind}/${prefix}`)) {
      yield [Number.parseInt(key.slice(2), 16), bytes];
    }
  };
  yield* read(begin);
  // A store reads by prefix only: after `12ab` come `12ac`…`12af`, `12b`…`12f`, `13` and so on.
  for (let length = DIGITS - 1; length >= 0; length--) {
    const digit = Number.parseInt(begin.charAt(length), 16);
    for (let next = digit + 1; next < 16; next++) {
      yield* read(begin.slice(0, length) + next.toString(16));
    }
  }
}

/** Rows with at most the number `to`, a block at a time, the newest block first. */
export async function* blocksBefore(
  kv: KeyValue,
  to: number,
  floor: number,
): AsyncGenerator<readonly Stored[]> {
  for (let block = Math.floor(to / BLOCK); block >= Math.floor(floor / BLOCK); block--) {
    const rows: Stored[] = [];
    const prefix = rowKey(block * BLOCK).slice(0, -2);
    for await (const [key, bytes] of kv.entries(prefix)) {
      const seq = Number.parseInt(key.slice(2), 16);
      if (seq <= to) rows.push([seq, bytes]);
    }
    yield rows;
  }
}
