/**
 * Persistent want-list, as in Bitswap: the small contents that stored versions reference but this
 * host lacks. It is built by scanning the feed, the log of versions in arrival order, from a cursor
 * that survives restarts. Feed offsets in keys sort in descending order.
 *
 * | key | value |
 * | --- | --- |
 * | `w` | the offset of the first version not yet scanned |
 * | `w/0/<offset>` | pin (content CID) and author, for the latest version of an address |
 * | `w/1/<offset>` | the same for any other version |
 * | `w/2/<offset>` | the same for a deferred want, which no reachable peer had |
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { parseSeries } from '../../parse.ts';
import { type ContentStore, tombstoneKey } from './content-store.ts';
import { descending } from './rows.ts';
import { type FeedEntry, readBatch, type VersionStore } from './store.ts';
import type { Version } from './version.ts';

export interface WantListDeps {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<VersionStore, 'end' | 'records' | 'latest' | 'onAdded'>;
  readonly contents: Pick<ContentStore, 'has' | 'tombstone'>;
}

/** A missing content. */
export interface Want {
  readonly key: string;
  readonly pin: string;
  /** The author of the version that references the content. */
  readonly by: PeerId;
}

const CURSOR_KEY = 'w';
/** Key prefixes of active wants, by priority, and of deferred wants. */
const [ACTIVE, DEFERRED] = [['w/0/', 'w/1/'], 'w/2/'] as const;
const ALL = 'w/';
const rowSchema = z.strictObject({ pin: z.string(), by: field.peerId });
const ROW_BYTES = 256;
/** Rows per database batch. */
const BATCH_SIZE = 512;

/** The want-list, stored on disk. */
export class WantList {
  readonly #deps: WantListDeps;
  readonly #queue = new SerialQueue();
  /** The offset of the first version not yet scanned, in memory and as last persisted. */
  #next: number;
  #stored: number;
  private constructor(deps: WantListDeps, next: number) {
    this.#deps = deps;
    this.#next = next;
    this.#stored = next;
    deps.store.onAdded((version, n, hasContent) => {
      // The usual case needs no scan. None is running, because all earlier versions are scanned.
      if (n === this.#next && (hasContent || version.pin === null)) this.#next++;
    });
  }

  /** @throws DISK_FAILED. */
  static async open(deps: WantListDeps): Promise<WantList> {
    const row = await deps.kv.get(CURSOR_KEY);
    const next = row === undefined ? 0 : decode('feed offset', field.uint, row, 16);
    // A cursor beyond the end means that the feed lost its tail. New versions will reuse those
    // offsets, so scan from the start.
    return new WantList(deps, next > deps.store.end ? 0 : next);
  }

  /**
   * Scans all new versions for missing contents.
   * @param persist whether to store the cursor, so that a restart does not scan them again.
   * @throws DISK_FAILED.
   */
  async scan({ persist = false } = {}): Promise<void> {
    const { store, kv } = this.#deps;
    await this.#queue.run(async () => {
      while (this.#next < store.end) {
        const { entries, next } = await readBatch(store, this.#next, BATCH_SIZE);
        await this.#addWants(entries, next);
      }
      const next = this.#next;
      if (!persist && next - this.#stored < BATCH_SIZE) return;
      await kv.put(CURSOR_KEY, encode(next));
      this.#stored = next;
    });
  }

  async #addWants(entries: readonly FeedEntry[], next: number): Promise<void> {
    const ops: KeyValueOp[] = [];
    for (const [version, n] of entries) {
      const { pin, size, author } = version;
      if (pin === null || (await this.#deps.contents.has(pin))) continue;
      // This content was deleted, but a new version references it. Remove the
      // deletion marker, so that the content is fetched again.
      if ((await this.#deps.contents.tombstone(pin)) !== undefined) {
        ops.push({ type: 'del', key: tombstoneKey(pin) });
      }
      if (size > LIMITS.contentBytes) continue;
      const prefix = ACTIVE[(await this.#isLatest(version)) ? 0 : 1];
      const key = `${prefix}${descending(n)}`;
      ops.push({ type: 'put', key, value: encode({ pin, by: author }) });
    }
    // Persist the cursor lazily: after a restart, rescanning a few versions is harmless.
    if (ops.length > 0 || next - this.#stored >= BATCH_SIZE) {
      await this.#deps.kv.batch([...ops, { type: 'put', key: CURSOR_KEY, value: encode(next) }]);
      this.#stored = next;
    }
    this.#next = Math.max(this.#next, next);
  }

  async #isLatest({ at, id }: Version): Promise<boolean> {
    return (await this.#deps.store.latest(parseSeries(at)))?.id === id;
  }

  /** Returns the most urgent wants: latest versions before others, and recent arrivals first. */
  async mostUrgent(limit: number): Promise<readonly Want[]> {
    const wants: Want[] = [];
    for (const prefix of ACTIVE) {
      for await (const [key, row] of this.#deps.kv.entries(prefix)) {
        if (wants.length === limit) return wants;
        wants.push({ key, ...decode('missing content row', rowSchema, row, ROW_BYTES) });
      }
    }
    return wants;
  }

  /** Yields all wants in batches, including the deferred ones. */
  async *batches(size: number): AsyncGenerator<readonly Want[]> {
    let wants: Want[] = [];
    for await (const [key, row] of this.#deps.kv.entries(ALL)) {
      wants.push({ key, ...decode('missing content row', rowSchema, row, ROW_BYTES) });
      if (wants.length < size) continue;
      yield wants;
      wants = [];
    }
    if (wants.length > 0) yield wants;
  }

  /**
   * Removes wants.
   * @param notFound the subset that no peer had. These are deferred until `retryDeferred`.
   */
  async remove(wants: readonly Want[], notFound: ReadonlySet<Want> = new Set()): Promise<void> {
    const ops = wants.flatMap((want): KeyValueOp[] => {
      const { key, pin, by } = want;
      const moved = `${DEFERRED}${key.slice(DEFERRED.length)}`;
      const del: KeyValueOp = { type: 'del', key };
      return notFound.has(want)
        ? [del, { type: 'put', key: moved, value: encode({ pin, by }) }]
        : [del];
    });
    if (ops.length > 0) await this.#deps.kv.batch(ops);
  }

  /** Makes all deferred wants active again. */
  async retryDeferred(): Promise<void> {
    let ops: KeyValueOp[] = [];
    const write = async (): Promise<void> => {
      await this.#deps.kv.batch(ops);
      ops = [];
    };
    for await (const [key, value] of this.#deps.kv.entries(DEFERRED)) {
      ops.push({ type: 'del', key });
      ops.push({ type: 'put', key: `${ACTIVE[1]}${key.slice(DEFERRED.length)}`, value });
      if (ops.length >= BATCH_SIZE) await write();
    }
    if (ops.length > 0) await write();
  }
}
