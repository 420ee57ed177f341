/**
 * Content-addressed store for small version contents (up to 32 KiB), keyed by pin, which is the
 * content's CID. Every host stores all of them, so reads need no network. Each content counts
 * against the quota of its version's author. Nothing is evicted on demand: a full host refuses new
 * contents until the retention policy prunes (deletes) those of old versions.
 *
 * A *feed offset* is the position of a version in this host's log of versions. Large contents are
 * stored elsewhere, as blocks.
 *
 * | key | value |
 * | --- | --- |
 * | `c/<pin>` | the content |
 * | `k/<pin>` | its size, and the author who is charged for it |
 * | `g/<pin>` | tombstone of a pruned content: the feed offset of a version that references it |
 * | `b/<author>` | the bytes charged to an author |
 * | `l/<pin>` | empty; marks a large content that this host stored only for versions |
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { contentPin, decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { DEFAULT_QUOTAS } from '../../dht/capacity.ts';
import { authorsToEvict, fits, type QuotaUsage, quotaUsage } from './quota.ts';
import { readNumber, readUsage } from './rows.ts';

export interface ContentStoreOptions {
  /** Read on every use. @default DEFAULT_QUOTAS.small */
  readonly maxBytes?: number;
}

/**
 * Tracks a content while versions that reference it are being added. `count` is the number of such
 * operations in progress.
 */
interface PendingUse {
  count: number;
  isNew: boolean;
  isReferenced: boolean;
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

/** The key of a pruned content's tombstone. */
export const tombstoneKey = (pin: string): string => `g/${pin}`;

const keys = {
  content: (pin: string) => `c/${pin}`,
  metadata: (pin: string) => `k/${pin}`,
  tombstone: tombstoneKey,
  author: (peer: PeerId) => `b/${peer}`,
  large: (pin: string) => `l/${pin}`,
} as const;

/** Stores small contents within a per-author quota. */
export class ContentStore {
  readonly #kv: KeyValue;
  readonly #options: ContentStoreOptions;
  readonly #queue = new SerialQueue();
  /** Bytes used per author. */
  #used: Map<PeerId, number>;
  /** Contents whose versions are being added, by pin. */
  readonly #pending = new Map<string, PendingUse>();
  /**
   * Set after a failed write, which may still have reached the disk. Usage must then be reloaded.
   */
  #needsReload = false;

  private constructor(kv: KeyValue, options: ContentStoreOptions, used: Map<PeerId, number>) {
    this.#kv = kv;
    this.#options = options;
    this.#used = used;
  }

  /**
   * @param kv shared with the version store, which uses other key prefixes.
   * @throws DISK_FAILED.
   */
  static async open(kv: KeyValue, options: ContentStoreOptions = {}): Promise<ContentStore> {
    return new ContentStore(kv, options, await readUsage(kv, 'b/'));
  }

  /** @throws DISK_FAILED. */
  get(pin: string): Promise<Uint8Array | undefined> {
    return this.#kv.get(keys.content(pin));
  }

  /**
   * Whether a content is stored. A new content does not count until a stored version references it,
   * because the content is deleted if its version is refused.
   */
  async has(pin: string): Promise<boolean> {
    return (await this.#isStored(pin)) && !this.#isUnreferenced(pin);
  }

  async #isStored(pin: string): Promise<boolean> {
    return (await this.#kv.get(keys.metadata(pin))) !== undefined;
  }

  #isUnreferenced(pin: string): boolean {
    const use = this.#pending.get(pin);
    return use?.isNew === true && !use.isReferenced;
  }

  /** If the content was pruned, returns the feed offset of a version that references it. */
  async tombstone(pin: string): Promise<number | undefined> {
    const row = await this.#kv.get(keys.tombstone(pin));
    return row === undefined ? undefined : readNumber(row);
  }

  /**
   * Whether this host stored a large content only for versions, so that the retention policy may
   * delete it. False if this host already had the content or an operator has announced its pin,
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
    return quotaUsage(this.#used, this.#maxBytes);
  }

  /**
   * The authors that use more than their fair share of the capacity. Their contents may be pruned
   * regardless of age.
   */
  get authorsToEvict(): ReadonlySet<PeerId> {
    return authorsToEvict(this.#used, this.#maxBytes);
  }

  /**
   * Stores contents and then runs `add`, which stores their versions. This order ensures that a
   * version on disk has its content. New contents that no version references afterwards are
   * deleted.
   * @param authors the author to charge, by pin. Contents without an entry are skipped.
   * @param add receives the pins that exceeded the quota. It returns its result and a predicate for
   * the pins that are now referenced.
   * @throws DISK_FAILED, and the errors of `add`.
   */
  async putWithVersions<T>(
    contents: readonly Uint8Array[],
    authors: ReadonlyMap<string, PeerId>,
    add: (overQuota: readonly string[]) => Promise<readonly [T, isNamed: (pin: string) => boolean]>,
  ): Promise<T> {
    const uses = [...authors.keys()].map((pin) => [pin, this.#use(pin)] as const);
    try {
      const { overQuota } = await this.#put(contents, authors);
      const [result, isReferenced] = await add(overQuota);
      for (const [pin, use] of uses) use.isReferenced ||= isReferenced(pin);
      return result;
    } finally {
      for (const [, use] of uses) use.count--;
      const finished = uses.flatMap(([pin, { count }]) => (count === 0 ? [pin] : []));
      const unreferenced = finished.filter((pin) => this.#isUnreferenced(pin));
      try {
        if (unreferenced.length > 0) await this.drop(unreferenced);
      } finally {
        for (const pin of finished)
          if (this.#pending.get(pin)?.count === 0) this.#pending.delete(pin);
      }
    }
  }

  #use(pin: string): PendingUse {
    const use = this.#pending.get(pin) ?? { count: 0, isNew: false, isReferenced: false };
    use.count++;
    this.#pending.set(pin, use);
    return use;
  }

  /**
   * Stores the contents of existing versions, as far as the quota allows. Skips those above 32 KiB.
   * @param authors the author to charge, by pin. Contents without an entry are skipped.
   * @returns the pins that were added, and those that exceeded the quota.
   * @throws DISK_FAILED.
   */
  put(contents: readonly Uint8Array[], authors: ReadonlyMap<string, PeerId>): Promise<PutResult> {
    for (const pin of authors.keys()) {
      const use = this.#pending.get(pin);
      if (use !== undefined) use.isReferenced = true;
    }
    return this.#put(contents, authors);
  }

  async #put(
    contents: readonly Uint8Array[],
    authors: ReadonlyMap<string, PeerId>,
  ): Promise<PutResult> {
    if (contents.length === 0) return { added: [], overQuota: [] };
    return this.#queue.run(async () => {
      await this.#reloadUsage();
      const ops: KeyValueOp[] = [];
      const used = new Map(this.#used);
      const added = new Set<string>();
      const overQuota: string[] = [];
      for (const bytes of contents) {
        const pin = contentPin(bytes);
        const by = authors.get(pin);
        if (by === undefined || bytes.length > LIMITS.contentBytes || added.has(pin)) continue;
        if (await this.#isStored(pin)) continue;
        if (!this.#charge(used, by, bytes.length + OVERHEAD)) {
          overQuota.push(pin);
          continue;
        }
        added.add(pin);
        const use = this.#pending.get(pin);
        if (use !== undefined) use.isNew = true;
        ops.push({ type: 'put', key: keys.content(pin), value: bytes });
        ops.push({
          type: 'put',
          key: keys.metadata(pin),
          value: encode({ size: bytes.length, by }),
        });
        ops.push({ type: 'del', key: keys.tombstone(pin) });
      }
      await this.#write(ops, used);
      return { added: [...added], overQuota };
    });
  }

  /** @returns false if the bytes exceed the capacity or the author's share. */
  #charge(used: Map<PeerId, number>, author: PeerId, bytes: number): boolean {
    if (!fits(author, bytes, used, this.#maxBytes)) return false;
    used.set(author, (used.get(author) ?? 0) + bytes);
    return true;
  }

  /**
   * Deletes contents, except those whose versions are being added.
   * @param tombstones the feed offset to record for each pin.
   * @param isReferenced is checked right before each write. Contents that it matches are kept.
   * @throws DISK_FAILED.
   */
  async drop(
    pins: readonly string[],
    tombstones: ReadonlyMap<string, number> = new Map(),
    isReferenced: (pin: string) => boolean = () => false,
  ): Promise<void> {
    for (let at = 0; at < pins.length; at += BATCH_SIZE) {
      const group = pins.slice(at, at + BATCH_SIZE);
      await this.#queue.run(async () => {
        await this.#reloadUsage();
        const rows = await Promise.all(group.map((pin) => this.#kv.get(keys.metadata(pin))));
        await this.#drop(group, rows, tombstones, isReferenced);
      });
    }
  }

  /**
   * There is no await between the `isReferenced` check and the write, so no new version can
   * reference a content after the check.
   */
  #drop(
    pins: readonly string[],
    rows: readonly (Uint8Array | undefined)[],
    tombstones: ReadonlyMap<string, number>,
    isReferenced: (pin: string) => boolean,
  ): Promise<void> {
    const ops: KeyValueOp[] = [];
    const used = new Map(this.#used);
    for (const [i, pin] of pins.entries()) {
      const use = this.#pending.get(pin);
      if ((use !== undefined && (use.count > 0 || use.isReferenced)) || isReferenced(pin)) continue;
      const [row, n] = [rows[i], tombstones.get(pin)];
      if (n !== undefined) ops.push({ type: 'put', key: keys.tombstone(pin), value: encode(n) });
      if (row === undefined) continue;
      const { size, by } = decode('content metadata row', metadataRow, row, ROW_BYTES);
      used.set(by, Math.max(0, (used.get(by) ?? 0) - size - OVERHEAD));
      ops.push({ type: 'del', key: keys.content(pin) }, { type: 'del', key: keys.metadata(pin) });
    }
    return this.#write(ops, used);
  }

  async #write(ops: KeyValueOp[], used: Map<PeerId, number>): Promise<void> {
    if (ops.length === 0) return;
    for (const [author, bytes] of used) {
      if (bytes === this.#used.get(author)) continue;
      ops.push({ type: 'put', key: keys.author(author), value: encode(bytes) });
    }
    this.#needsReload = true;
    await this.#kv.batch(ops);
    this.#used = used;
    this.#needsReload = false;
  }

  async #reloadUsage(): Promise<void> {
    if (this.#needsReload) this.#used = await readUsage(this.#kv, 'b/');
    this.#needsReload = false;
  }

  /** Whether the quota allows `author` one more content of the maximum size. */
  hasCapacity(author: PeerId): boolean {
    return fits(author, LIMITS.contentBytes + OVERHEAD, this.#used, this.#maxBytes);
  }

  /** The error for a content of `author` that exceeds the quota. */
  quotaError(author: PeerId): BzzzError {
    const own = (this.#used.get(author) ?? 0) + LIMITS.contentBytes + OVERHEAD;
    const message =
      2 * own > this.#maxBytes
        ? 'this host has reached its quota of half of the small content store'
        : 'the small content store on this host is full';
    return new BzzzError('BUSY', message, {
      why: `${this.usage.largest?.author ?? author} uses the most space`,
      hint: 'raise storage.capacity, or run `bzzz config set versions.keep 100` to prune the content of old versions on this host',
    });
  }
}
