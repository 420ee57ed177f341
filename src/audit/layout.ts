/**
 * The audit log's key layout in the node's store, with forward and backward scans. The log is a
 * hash chain of numbered rows. A checkpoint is a host's signature over a row's number and hash.
 *
 * | key          | value                                                            |
 * | ------------ | ---------------------------------------------------------------- |
 * | `r/<number>` | a row                                                            |
 * | `s/<number>` | the signed checkpoint of that row                                |
 * | `floor`      | a signed checkpoint of the last row that was archived or dropped |
 * | `k/…`, `g/…` | rows below the floor, and their segments; see kept-rows.ts       |
 * | `w/…`, `i/…` | other members' checkpoints; see witness.ts                       |
 *
 * Numbers are 12 hex digits, so they sort as text. The first ten identify a block of 256 rows.
 * @module
 */
import type { ClusterId, PeerId } from '../base/brands.ts';
import type { KeyValue } from '../base/ports.ts';
import { genesisHead, openCheckpoint } from './checkpoint.ts';
import type { Head } from './row.ts';

const DIGITS = 12;
const BLOCK_ROWS = 256;
/** The estimated size of a row's database key, which counts towards the capacity. */
export const KEY_BYTES = 24;

const hexOf = (seq: number): string => seq.toString(16).padStart(DIGITS, '0');
export const rowKey = (seq: number): string => `r/${hexOf(seq)}`;
export const checkpointKey = (seq: number): string => `s/${hexOf(seq)}`;
export const keptKey = (seq: number): string => `k/${hexOf(seq)}`;
export const segmentKey = (after: number): string => `g/${hexOf(after)}`;
export const FLOOR_KEY = 'floor';

/**
 * Returns the floor: the number and hash of the row before the first stored row. A floor that this
 * host did not sign is ignored, and the log is then expected to start at row 1.
 */
export async function floorOf(kv: KeyValue, clusterId: ClusterId, self: PeerId): Promise<Head> {
  const checkpoint = await kv.get(FLOOR_KEY);
  try {
    const { signer, seq, hash } = openCheckpoint(clusterId, checkpoint ?? new Uint8Array(), {
      use: 'floor',
    });
    if (signer === self) return { seq, hash };
  } catch {
    // The floor is missing or corrupt. Verification reports any rows that are missing as a result.
  }
  return genesisHead(clusterId, self);
}

export type StoredRow = readonly [seq: number, bytes: Uint8Array];

/** Yields the entries of one kind in order, starting at number `from`. */
export async function* entriesFrom(
  kv: KeyValue,
  kind: 'r' | 's' | 'k' | 'g',
  from: number,
): AsyncGenerator<StoredRow> {
  const begin = hexOf(from);
  const read = async function* (prefix: string): AsyncGenerator<StoredRow> {
    for await (const [key, bytes] of kv.entries(`${kind}/${prefix}`)) {
      yield [Number.parseInt(key.slice(2), 16), bytes];
    }
  };
  yield* read(begin);
  // Cover the range with prefix scans: after `12ab` come `12ac`…`12af`, `12b`…`12f`, `13` and so
  // on.
  for (let length = DIGITS - 1; length >= 0; length--) {
    const digit = Number.parseInt(begin.charAt(length), 16);
    for (let next = digit + 1; next < 16; next++) {
      yield* read(begin.slice(0, length) + next.toString(16));
    }
  }
}

/** Yields the rows up to number `to` in blocks, newest block first. */
export async function* blocksBefore(
  kv: KeyValue,
  to: number,
  floor: number,
): AsyncGenerator<readonly StoredRow[]> {
  for (let block = Math.floor(to / BLOCK_ROWS); block >= Math.floor(floor / BLOCK_ROWS); block--) {
    const rows: StoredRow[] = [];
    const prefix = rowKey(block * BLOCK_ROWS).slice(0, -2);
    for await (const [key, bytes] of kv.entries(prefix)) {
      const seq = Number.parseInt(key.slice(2), 16);
      if (seq <= to) rows.push([seq, bytes]);
    }
    yield rows;
  }
}

/**
 * Yields the kept rows up to number `to` in blocks, newest block first. Their numbers are sparse, so
 * it splits a prefix only if that has more rows than a block.
 */
export async function* keptBlocksBefore(
  kv: KeyValue,
  to: number,
  prefix = '',
): AsyncGenerator<readonly StoredRow[]> {
  if (to < 1 || prefix > hexOf(to)) return;
  const rows: StoredRow[] = [];
  for await (const [key, bytes] of kv.entries(`k/${prefix}`))
    if (rows.push([Number.parseInt(key.slice(2), 16), bytes]) > BLOCK_ROWS) break;
  if (rows.length <= BLOCK_ROWS) yield rows.filter(([seq]) => seq <= to);
  else
    for (let digit = 15; digit >= 0; digit--)
      yield* keptBlocksBefore(kv, to, prefix + digit.toString(16));
}
