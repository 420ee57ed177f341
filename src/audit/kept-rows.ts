/**
 * A separate budget for the rows that bulk traffic must not push out of the audit log. A hash chain
 * can drop only its oldest rows, whatever they record. Before it does, all but the bulk rows are copied
 * here. The budget counts such rows in the chain too, so moving them here displaces nothing, and only
 * a new row of their kind does.
 *
 * The copies have gaps, so the chain cannot prove them. They are stored in *segments*, each of which
 * covers a range of row numbers, and has the host's signature over the rows kept from that range.
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import type { Clock, KeyValue, KeyValueOp, Signer } from '../base/ports.ts';
import type { Fault } from './chain.ts';
import { CHECKPOINT_BYTES, hashKept, openCheckpoint, signCheckpoint } from './checkpoint.ts';
import { entriesFrom, KEY_BYTES, keptKey, type StoredRow, segmentKey } from './layout.ts';
import { type AuditEvent, decodeRow, type Head, hashOf } from './row.ts';

/** Files, locks, channels and jobs, and the rows that a full log adds itself. */
export const BULK_PREFIXES = [
  'record.',
  'lock.',
  'channel.',
  'job.submit',
  'audit.dropped',
] as const;

export const isBulk = ({ action }: Pick<AuditEvent, 'action'>): boolean =>
  BULK_PREFIXES.some((prefix) => action.startsWith(prefix));

/** A corrupt row is not, because verification must still find it. */
export const isBulkRow = (bytes: Uint8Array): boolean =>
  isBulk(attempt(() => decodeRow(bytes)) ?? { action: '' });

/** The budget, as a multiple of the chain's capacity. */
const BUDGET = 2;
/** A segment is written in one batch. */
const SEGMENT_BYTES = 1_048_576;
/** Signed in place of the hash if the chain was broken, so that the copy cannot hide tampering. */
const BROKEN = '0'.repeat(64);

const segmentSchema = z.object({
  /** The range starts after this row. */
  after: field.uint,
  to: field.uint,
  rows: field.uint,
  bytes: field.uint,
  seal: field.bytesUpTo(CHECKPOINT_BYTES),
});
type Segment = Omit<z.infer<typeof segmentSchema>, 'seal'> & { readonly seal: Uint8Array };

export interface KeptRowsDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
}

const hashOfAll = (rows: readonly StoredRow[]): string => hashOf(encode(rows));

/** Returns undefined for corrupt data, which verification reports. */
export function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Calls of `keep`, `trim` and `deleteThrough` must not overlap. */
export class KeptRows {
  readonly #deps: KeptRowsDeps;
  /** Oldest first. */
  #segments: readonly Segment[];

  private constructor(deps: KeptRowsDeps, segments: readonly Segment[]) {
    this.#deps = deps;
    this.#segments = segments;
  }

  static async open(deps: KeptRowsDeps): Promise<KeptRows> {
    const segments: Segment[] = [];
    for await (const [, bytes] of entriesFrom(deps.kv, 'g', 0)) {
      const segment = attempt(() => decode('audit log segment', segmentSchema, bytes, 1_024));
      if (segment !== undefined) segments.push(segment);
    }
    return new KeptRows(deps, segments);
  }

  /** The number of the last row that may have been deleted although it was not a bulk row. */
  completeAfter(floor: number): number {
    return this.#segments.reduceRight(
      (from, { after, to }) => (to >= from ? Math.min(after, from) : from),
      floor,
    );
  }

  /**
   * Copies the rows that the chain is about to drop.
   * @param maxBytes the chain's capacity.
   * @returns by how much the number of copies has grown.
   * @throws DISK_FAILED.
   */
  async keep(floor: Head, through: number, maxBytes: number): Promise<number> {
    // A crash may have come between an earlier copy and the move of the floor.
    const copied = this.#segments.at(-1)?.to ?? 0;
    const begin = (after: number) => ({ after, rows: [] as StoredRow[], size: 0, isBroken: false });
    let open = begin(Math.max(floor.seq, copied));
    let [prev, growth] = [floor.hash, 0];
    for await (const [seq, bytes] of entriesFrom(this.#deps.kv, 'r', floor.seq + 1)) {
      if (seq > through) break;
      const row = attempt(() => decodeRow(bytes));
      open.isBroken ||= row?.prev !== prev;
      prev = hashOf(bytes);
      if (seq <= copied) continue;
      if (row === undefined || !isBulk(row)) {
        open.rows.push([seq, bytes]);
        open.size += bytes.length + KEY_BYTES;
      }
      if (seq < through && open.size < Math.min(SEGMENT_BYTES, maxBytes / 8)) continue;
      await this.#add(open, seq);
      // After a cut in the capacity, the chain can exceed the budget many times over.
      growth += open.rows.length - (await this.trim(maxBytes, 0));
      open = begin(seq);
    }
    return growth;
  }

  async #add(
    open: { after: number; rows: readonly StoredRow[]; size: number; isBroken: boolean },
    to: number,
  ): Promise<void> {
    const { kv, clusterId, signer, clock } = this.#deps;
    const { rows, size, isBroken } = open;
    // Replace an empty segment, so that bulk rows alone take no space here.
    const last = this.#segments.at(-1);
    const after = last?.rows === 0 && last.to === open.after ? last.after : open.after;
    const head = { seq: to, hash: isBroken ? BROKEN : hashOfAll(rows), timeMs: clock.wallMs() };
    const seal = signCheckpoint(clusterId, signer, head, `kept/${after}`);
    const segment = { after, to, rows: rows.length, bytes: size, seal };
    await kv.batch([
      ...rows.map(([seq, value]): KeyValueOp => ({ type: 'put', key: keptKey(seq), value })),
      { type: 'put', key: segmentKey(after), value: encode(segment) },
    ]);
    this.#segments = [...this.#segments.filter((one) => one.after !== after), segment];
  }

  /**
   * Deletes the oldest copies beyond the budget.
   * @param maxBytes the chain's capacity.
   * @param chainBytes the size of the chain without its bulk rows.
   * @returns the number of rows deleted.
   */
  async trim(maxBytes: number, chainBytes: number): Promise<number> {
    let excess = this.#segments.reduce((sum, { bytes }) => sum + bytes, chainBytes);
    excess -= BUDGET * maxBytes;
    let through = 0;
    for (const { bytes, to } of this.#segments) {
      if (excess <= 0) break;
      excess -= bytes;
      through = to;
    }
    return this.deleteThrough(through);
  }

  /**
   * Selects the oldest segments for an archive: those whose rows all satisfy `isOld`. It stops at a
   * modified segment, which stays for `verify` to report, because the archive's signature would hide the fault.
   * @returns the end of their range, and the hash of their rows, which is empty if there are none.
   */
  async archivable(
    floor: number,
    isOld: (row: StoredRow) => boolean,
  ): Promise<{ readonly to: number; readonly hash: string }> {
    let [to, hash] = [0, ''];
    for (const segment of this.#segments) {
      const rows = await this.#rowsOf(segment);
      if (segment.to > floor || !rows.every(isOld) || !this.#matches(segment, rows, 0)) break;
      to = segment.to;
      for (const [, bytes] of rows) hash = hashKept(hash, bytes);
    }
    return { to, hash };
  }

  /** Deletes the segments that end at or before this row, and returns the number of their rows. */
  async deleteThrough(through: number): Promise<number> {
    let deleted = 0;
    for (const segment of this.#segments) {
      if (segment.to > through) break;
      const rows = await this.#rowsOf(segment);
      const keys = [segmentKey(segment.after), ...rows.map(([seq]) => keptKey(seq))];
      await this.#deps.kv.batch(keys.map((key) => ({ type: 'del', key })));
      this.#segments = this.#segments.slice(1);
      deleted += rows.length;
    }
    return deleted;
  }

  async #rowsOf(range: Pick<Segment, 'after' | 'to'>): Promise<readonly StoredRow[]> {
    const rows: StoredRow[] = [];
    for await (const row of entriesFrom(this.#deps.kv, 'k', range.after + 1)) {
      if (row[0] > range.to) break;
      rows.push(row);
    }
    return rows;
  }

  #matches({ after, to, seal }: Segment, rows: readonly StoredRow[], since: number): boolean {
    const { clusterId, signer } = this.#deps;
    const signed = attempt(() => openCheckpoint(clusterId, seal, { use: `kept/${after}` }));
    const isGenuine = signed?.signer === signer.peerId && signed.seq === to;
    return isGenuine && (signed.hash === hashOfAll(rows) || signed.timeMs < since);
  }

  /**
   * Reports the segments that do not match their signatures, and the rows outside all segments.
   * @param since ignore the segments that were signed before this time.
   */
  async verify(floor: number, since: number): Promise<readonly Fault[]> {
    const faults: Fault[] = [];
    let end = 0;
    const checkGap = async (to: number): Promise<void> => {
      const [stray] = to > end ? await this.#rowsOf({ after: end, to }) : [];
      if (stray !== undefined) faults.push({ line: stray[0], what: 'moved' });
    };
    for (const segment of this.#segments) {
      const { after, to } = segment;
      await checkGap(after);
      end = to;
      const isValid = this.#matches(segment, await this.#rowsOf(segment), since);
      // A full log may have deleted the segment in the meantime.
      if (!isValid && this.#segments.includes(segment))
        faults.push({ line: after + 1, to, what: 'changed' });
    }
    await checkGap(floor);
    return faults;
  }
}
