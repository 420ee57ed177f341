/**
 * A voter's persistent ballots (ballots.ts), one row `v/<series id>` for each address with an
 * undecided conditional write. Once the voter stores a version with that number, it refuses every
 * proposal for the number, and the row can be deleted.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { seriesId } from '../../address.ts';
import { acceptedSchema, type WireProposal } from '../sync/wire.ts';
import { type Ballot, EMPTY_BALLOT } from './ballots.ts';

export const BALLOT_PREFIX = 'v/';
/** The rows that one member can occupy. */
export const MAX_BALLOTS = 1_024;
/**
 * A member that has no row left loses its oldest promise that no proposal has followed. The promise
 * must be this old, so that the requests of its round timed out long ago.
 */
export const PROMISE_KEEP_MS = 60_000;

const rowSchema = z.strictObject({
  at: z.string(),
  seq: field.uint,
  owner: field.peerId,
  promised: field.uint,
  accepted: acceptedSchema.exactOptional(),
});
/** @throws BAD_MESSAGE. Skipping the row could break a promise. */
export const decodeBallot = (row: Uint8Array): z.output<typeof rowSchema> =>
  decode('ballot', rowSchema, row, 2 * LIMITS.contentBytes);
const keyOf = (at: string): string => BALLOT_PREFIX + seriesId(at);

/** The part of a row that is kept in memory. */
export interface OpenBallot {
  readonly at: string;
  readonly seq: number;
  /** The member whose limit the row counts against. */
  readonly owner: PeerId;
  readonly hasProposal: boolean;
  /** When the row was written or loaded, on the monotonic clock. */
  readonly sinceMs: number;
}

/** The caller serializes the calls for one address. All methods can throw DISK_FAILED. */
export class BallotStore {
  readonly #kv: KeyValue;
  /** By address, least recently written first. */
  readonly #open = new Map<string, OpenBallot>();
  /** The addresses whose last write failed, so that the index may differ from the disk. */
  readonly #inDoubt = new Set<string>();

  private constructor(kv: KeyValue) {
    this.#kv = kv;
  }

  /** @param kv shared with the version store, which uses other key prefixes. */
  static async open(kv: KeyValue, nowMs: number): Promise<BallotStore> {
    const store = new BallotStore(kv);
    for await (const [, row] of kv.entries(BALLOT_PREFIX)) {
      const { at, seq, owner, accepted } = decodeBallot(row);
      store.#open.set(at, { at, seq, owner, hasProposal: accepted !== undefined, sinceMs: nowMs });
    }
    return store;
  }

  get all(): readonly OpenBallot[] {
    return [...this.#open.values()];
  }

  get size(): number {
    return this.#open.size;
  }

  has(at: string): boolean {
    return this.#open.has(at);
  }

  async get(at: string, seq: number): Promise<Ballot<WireProposal>> {
    if (this.#inDoubt.has(at)) await this.#reload(at);
    const bytes = this.has(at) ? await this.#kv.get(keyOf(at)) : undefined;
    const row = bytes && decodeBallot(bytes);
    if (row?.seq !== seq) return EMPTY_BALLOT;
    return { promised: row.promised, ...(row.accepted && { accepted: row.accepted }) };
  }

  /** @throws BUSY if the owner has too many rows. */
  async set(entry: Omit<OpenBallot, 'hasProposal'>, ballot: Ballot<WireProposal>): Promise<void> {
    const { at, seq, owner } = entry;
    const evicted = this.#open.get(at)?.owner === owner ? [] : this.#makeRoom(entry);
    // Update the index first. If the write throws after reaching the disk, `get` must still find it.
    this.#open.delete(at);
    this.#open.set(at, { ...entry, hasProposal: ballot.accepted !== undefined });
    this.#inDoubt.add(at);
    await this.#kv.batch(
      [
        ...evicted.map((other) => ({ type: 'del' as const, key: keyOf(other) })),
        { type: 'put', key: keyOf(at), value: encode({ at, seq, owner, ...ballot }) },
      ],
      { sync: true, immediate: true },
    );
    this.#inDoubt.delete(at);
  }

  async #reload(at: string): Promise<void> {
    // Write before reading. After a failure the database reopens on the next write, and until then
    // reads may not match the disk.
    await this.#kv.del(BALLOT_PREFIX, { sync: true });
    const bytes = await this.#kv.get(keyOf(at));
    const open = this.#open.get(at);
    if (bytes === undefined || open === undefined) this.#open.delete(at);
    else {
      const { seq, owner, accepted } = decodeBallot(bytes);
      this.#open.set(at, { ...open, seq, owner, hasProposal: accepted !== undefined });
    }
    this.#inDoubt.delete(at);
  }

  /** Deletes the row of an address if its number is at most `seq`. */
  async deleteUpTo(at: string, seq: number): Promise<void> {
    const open = this.#open.get(at);
    if (open === undefined || open.seq > seq) return;
    await this.#kv.del(keyOf(at));
    this.#open.delete(at);
    this.#inDoubt.delete(at);
  }

  /** @returns the addresses that were removed from the index. */
  #makeRoom({ owner, sinceMs: nowMs }: Pick<OpenBallot, 'owner' | 'sinceMs'>): readonly string[] {
    if (this.#open.size < MAX_BALLOTS) return [];
    const owned = this.all.filter((open) => open.owner === owner);
    if (owned.length < MAX_BALLOTS) return [];
    const oldest = owned.find(({ hasProposal }) => !hasProposal);
    if (oldest === undefined || nowMs - oldest.sinceMs < PROMISE_KEEP_MS)
      throw new BzzzError('BUSY', `${owner} has too many unfinished conditional writes`);
    this.#open.delete(oldest.at);
    this.#inDoubt.delete(oldest.at);
    return [oldest.at];
  }
}
