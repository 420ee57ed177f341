/**
 * Content-addressed store for small version contents (up to 32 KiB), keyed by pin, which is the
 * content's CID. Every host stores all of them, so reads need no network. Each content counts
 * against the quota of its version's author. Nothing is evicted on demand: a content is deleted with
 * the last version that has it (drops.ts), or by a purge.
 *
 * A content that arrives with its version is written in the version's own batch. A crash therefore
 * leaves both or neither, and a refused version leaves nothing.
 *
 * A *feed offset* is the position of a version in this host's log of versions. Large contents are
 * stored elsewhere, as blocks.
 *
 * | key | value |
 * | --- | --- |
 * | `c/<pin>` | the content |
 * | `k/<pin>` | its size, and the author who is charged for it |
 * | `g/<pin>` | tombstone of a content that was deleted without its versions: the feed offset of a version that references it |
 * | `b/<author>` | the bytes charged to an author |
 * | `l/<pin>` | empty; marks a large content that this host stored only for versions |
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { contentPin, decode, encode, field } from '../../../base/codec.ts';
import type { DiskReserve, DiskUse } from '../../../base/disk-reserve.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue, WriteOptions } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { WriteBatch } from '../../../base/write-batch.ts';
import { DEFAULT_QUOTAS } from '../../../dht/capacity.ts';
import type { Room } from '../../../dht/peer-space.ts';
import { contentRoom, fits, MAKE_ROOM, type QuotaUsage, quotaUsage } from './quota.ts';
import { readNumber, readUsage } from './rows.ts';

export interface ContentStoreOptions {
  /** Read on every use. @default DEFAULT_QUOTAS.small */
  readonly maxBytes?: number;
  readonly reserve?: Pick<DiskReserve, 'take'> | undefined;
}

interface PutResult {
  readonly added: readonly string[];
  readonly overQuota: readonly string[];
}

const metadataRow = z.strictObject({ size: field.uint, by: field.peerId });
const ROW_BYTES = 256;
/** Bytes charged per content for its bookkeeping rows. */
const OVERHEAD = 256;
/** Contents deleted per database batch. */
const BATCH_SIZE = 256;

/** The bytes that a content counts against its author's quota. */
export const chargeOf = ({ length }: { readonly length: number }): number => length + OVERHEAD;

/** The key of a pruned content's tombstone. */
export const tombstoneKey = (pin: string): string => `g/${pin}`;

export const contentKey = (pin: string): string => `c/${pin}`;

const keys = {
  content: contentKey,
  metadata: (pin: string) => `k/${pin}`,
  tombstone: tombstoneKey,
  author: (peer: PeerId) => `b/${peer}`,
  large: (pin: string) => `l/${pin}`,
} as const;

/** The facts about the stored rows that are kept in memory. */
interface ContentState {
  /** Bytes used per author. */
  readonly used: ReadonlyMap<PeerId, number>;
  /** Most hosts never prune, and need not delete a tombstone for each new content. */
  readonly mayHaveTombstones: boolean;
}

async function loadState(kv: KeyValue): Promise<ContentState> {
  const used = await readUsage(kv, 'b/');
  for await (const _ of kv.entries(keys.tombstone(''))) return { used, mayHaveTombstones: true };
  return { used, mayHaveTombstones: false };
}

/** A write batch that can also add and delete contents, and charges them to their authors. */
export class ContentBatch extends WriteBatch {
  /** Bytes used per author, including this batch. */
  readonly used: Map<PeerId, number>;
  /** False if neither the store nor this batch has a tombstone. */
  mayHaveTombstones: boolean;
  readonly #maxBytes: number;

  constructor(kv: KeyValue, { used, mayHaveTombstones }: ContentState, maxBytes: number) {
    super(kv);
    this.used = new Map(used);
    this.mayHaveTombstones = mayHaveTombstones;
    this.#maxBytes = maxBytes;
  }

  /** Whether `addContent` would return anything but `over quota`. */
  async accepts(pin: string, bytes: Uint8Array, by: PeerId, isExempt = false): Promise<boolean> {
    return this.#fits(bytes, by, isExempt) || this.hasContent(pin);
  }

  async hasContent(pin: string): Promise<boolean> {
    return (await this.get(keys.metadata(pin))) !== undefined;
  }

  /**
   * @param pin must be the hash of `bytes`.
   * @param isExempt see `isExempt` in quota.ts.
   */
  async addContent(
    pin: string,
    bytes: Uint8Array,
    by: PeerId,
    isExempt = false,
  ): Promise<'added' | 'known' | 'over quota'> {
    if ((await this.get(keys.metadata(pin))) !== undefined) return 'known';
    if (!this.#fits(bytes, by, isExempt)) return 'over quota';
    this.put(keys.content(pin), bytes);
    this.put(keys.metadata(pin), encode({ size: bytes.length, by }));
    if (this.mayHaveTombstones) this.del(keys.tombstone(pin));
    this.#charge(by, bytes.length + OVERHEAD);
    return 'added';
  }

  /** @param offset the feed offset for its tombstone, if it gets one. */
  async dropContent(pin: string, offset: number | undefined): Promise<void> {
    if (offset !== undefined) {
      this.put(keys.tombstone(pin), encode(offset));
      this.mayHaveTombstones = true;
    }
    const row = await this.get(keys.metadata(pin));
    if (row === undefined) return;
    const { size, by } = decode('content metadata row', metadataRow, row, ROW_BYTES);
    this.del(keys.content(pin));
    this.del(keys.metadata(pin));
    this.#charge(by, -size - OVERHEAD);
  }

  /** Deletes a content that no version has, with its tombstone. */
  async forgetContent(pin: string): Promise<void> {
    if (this.mayHaveTombstones) this.del(keys.tombstone(pin));
    await this.dropContent(pin, undefined);
  }

  async isPruned(pin: string): Promise<boolean> {
    return (await this.get(keys.tombstone(pin))) !== undefined;
  }

  #fits({ length }: Uint8Array, by: PeerId, isExempt: boolean): boolean {
    return fits(by, length + OVERHEAD, this.used, this.#maxBytes, isExempt);
  }

  #charge(by: PeerId, bytes: number): void {
    const total = Math.max(0, (this.used.get(by) ?? 0) + bytes);
    this.used.set(by, total);
    this.put(keys.author(by), encode(total));
  }
}

/** Writes the batch of a transaction, unless it is empty. @throws DISK_FAILED. */
export type Commit = (options?: WriteOptions) => Promise<void>;

/** Stores small contents within a per-author quota. */
export class ContentStore {
  readonly #kv: KeyValue;
  readonly #options: ContentStoreOptions;
  readonly #queue = new SerialQueue();
  #state: ContentState;
  /**
   * Set after a failed write, which may still have reached the disk. The state must then be reloaded.
   */
  #needsReload = false;
  #isRefused: (pin: string) => Promise<boolean> = async () => false;

  private constructor(kv: KeyValue, options: ContentStoreOptions, state: ContentState) {
    this.#kv = kv;
    this.#options = options;
    this.#state = state;
  }

  /**
   * @param kv shared with the version store, which uses other key prefixes.
   * @throws DISK_FAILED.
   */
  static async open(kv: KeyValue, options: ContentStoreOptions = {}): Promise<ContentStore> {
    return new ContentStore(kv, options, await loadState(kv));
  }

  /** @throws DISK_FAILED. */
  get(pin: string): Promise<Uint8Array | undefined> {
    return this.#kv.get(keys.content(pin));
  }

  async has(pin: string): Promise<boolean> {
    return (await this.#kv.get(keys.metadata(pin))) !== undefined;
  }

  /** Sets which contents are refused, unless they come with a new version. */
  refuse(isRefused: (pin: string) => Promise<boolean>): void {
    this.#isRefused = isRefused;
  }

  refuses(pin: string): Promise<boolean> {
    return this.#isRefused(pin);
  }

  /** If the content was pruned, returns the feed offset of a version that references it. */
  async tombstone(pin: string): Promise<number | undefined> {
    const row = await this.#kv.get(keys.tombstone(pin));
    return row === undefined ? undefined : readNumber(row);
  }

  /**
   * Whether this host stored a large content only for versions, so that it may be deleted
   * with them. False if this host already had the content or an operator has announced its pin,
   * because others may then refer to that pin.
   */
  async isForVersions(pin: string): Promise<boolean> {
    return (await this.#kv.get(keys.large(pin))) !== undefined;
  }

  /**
   * Sets the flag that `isForVersions` reads.
   * @throws DISK_FAILED.
   */
  async setForVersions(pin: string, value: boolean): Promise<void> {
    const key = keys.large(pin);
    // Only clearing the flag needs an fsync. If that write were lost, content that must stay could
    // be pruned.
    await (value ? this.#kv.put(key, new Uint8Array()) : this.#kv.del(key, { sync: true }));
  }

  get #maxBytes(): number {
    return this.#options.maxBytes ?? DEFAULT_QUOTAS.small;
  }

  get usage(): QuotaUsage {
    return quotaUsage(this.#state.used, this.#maxBytes);
  }

  /**
   * Runs `work` with a new batch. Transactions are serialized, so the version store must put all
   * waiting writes into one.
   * @throws DISK_FAILED, and the errors of `work`.
   */
  transaction<T>(work: (batch: ContentBatch, commit: Commit) => Promise<T>): Promise<T> {
    return this.#queue.run(async () => {
      if (this.#needsReload) await this.#reload();
      const batch = new ContentBatch(this.#kv, this.#state, this.#maxBytes);
      return work(batch, async (options) => {
        if (batch.isEmpty) return;
        this.#needsReload = true;
        await this.#kv.batch(batch.ops, options);
        this.#state = { used: batch.used, mayHaveTombstones: batch.mayHaveTombstones };
        this.#needsReload = false;
      });
    });
  }

  async #reload(): Promise<void> {
    // Write before reading. After a failure the database reopens on the next write, and until then
    // reads may not match the disk.
    await this.#kv.del(keys.content(''));
    this.#state = await loadState(this.#kv);
    this.#needsReload = false;
  }

  /**
   * Stores the contents of existing versions, as far as the quota allows. Skips those above 32 KiB.
   * @param authors the author to charge, by pin. Contents without an entry are skipped.
   * @param use the disk reserve to leave, if any.
   * @returns the pins that were added, and those that exceeded the quota or the free disk space.
   * @throws DISK_FAILED.
   */
  async put(
    contents: readonly Uint8Array[],
    authors: ReadonlyMap<string, PeerId>,
    use?: DiskUse,
  ): Promise<PutResult> {
    const result = { added: [] as string[], overQuota: [] as string[] };
    if (contents.length === 0) return result;
    await this.transaction(async (batch, commit) => {
      for (const bytes of contents) {
        const pin = contentPin(bytes);
        const by = authors.get(pin);
        if (by === undefined || bytes.length > LIMITS.contentBytes) continue;
        if (await this.refuses(pin)) continue;
        const refusal = use && this.#options.reserve?.take(use, chargeOf(bytes));
        const outcome = refusal ? 'over quota' : await batch.addContent(pin, bytes, by);
        if (outcome !== 'known') result[outcome === 'added' ? 'added' : 'overQuota'].push(pin);
      }
      // A retried write counts this host as a holder of any content that it finds here.
      await commit({ sync: true });
    });
    return result;
  }

  /**
   * Deletes contents.
   * @param tombstones the feed offset to record for each pin.
   * @param isReferenced matches the contents to keep. No version is added between this check and
   * the deletion.
   * @throws DISK_FAILED.
   */
  async drop(
    pins: readonly string[],
    tombstones: ReadonlyMap<string, number> = new Map(),
    isReferenced: (pin: string) => boolean = () => false,
  ): Promise<void> {
    for (let at = 0; at < pins.length; at += BATCH_SIZE) {
      await this.transaction(async (batch, commit) => {
        for (const pin of pins.slice(at, at + BATCH_SIZE)) {
          if (!isReferenced(pin)) await batch.dropContent(pin, tombstones.get(pin));
        }
        await commit();
      });
    }
  }

  roomFor(author: PeerId): Room {
    return contentRoom(author, this.#state.used, this.#maxBytes);
  }

  /** Whether the quota allows `author` one more content of the maximum size. */
  hasCapacity(author: PeerId): boolean {
    return fits(author, LIMITS.contentBytes + OVERHEAD, this.#state.used, this.#maxBytes);
  }

  /** Whether the quota allows `author` this content. */
  accepts(pin: string, bytes: Uint8Array, author: PeerId, isExempt = false): Promise<boolean> {
    const batch = new ContentBatch(this.#kv, this.#state, this.#maxBytes);
    return batch.accepts(pin, bytes, author, isExempt);
  }

  /** The error for a content of `author` that exceeds the quota. */
  quotaError(author: PeerId): BzzzError {
    const own = (this.#state.used.get(author) ?? 0) + LIMITS.contentBytes + OVERHEAD;
    const message =
      2 * own > this.#maxBytes
        ? 'this host has reached its quota of half of the small content store'
        : 'the small content store on this host is full';
    return new BzzzError('TOO_LARGE', message, {
      why: `${this.usage.largest?.author ?? author} uses the most space`,
      hint: MAKE_ROOM,
    });
  }
}
