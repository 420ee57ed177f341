/**
 * A Bloom filter over some of the database's keys, which answers most reads of missing keys from
 * memory. Each signature causes about seven such reads on the requesting host.
 *
 * LevelDB has a Bloom filter in every table, but it must open a table to consult it, and only 64
 * tables stay open (`store.ts`). In a large database, a read of a missing key therefore opens
 * several files. LevelDB also counts these reads as a reason to compact.
 *
 * The filter must never deny a key that exists. Every write therefore adds its keys, and the filter
 * is used only after a scan has added the keys that existed before. It is not stored, and a host
 * that rarely reads a missing key never builds it.
 * @module
 */
import { CHECK_DISK } from '../base/hints.ts';
import type { KeyValueOp, Logger } from '../base/ports.ts';
import type { Database } from './reopen-after-failure.ts';

/** The number of reads of missing keys after which the filter is built. */
export const MISSES_BEFORE_BUILD = 1_000;
/** Deleted keys stay in the filter, so it is discarded and built again after this many writes. */
export const WRITES_BEFORE_REBUILD = 2_000_000;
/** 4 MiB. With the 2.5 million keys of a full database, about 2% of missing keys pass. */
const WORD_BITS = 20;

/** A blocked Bloom filter: the three bits of a key are in one word, so a lookup reads memory once. */
class BloomFilter {
  readonly #words = new Int32Array(2 ** WORD_BITS);

  add(key: string): void {
    const [index, bits] = locate(key);
    this.#words[index] = (this.#words[index] ?? 0) | bits;
  }

  mayHave(key: string): boolean {
    const [index, bits] = locate(key);
    return ((this.#words[index] ?? 0) & bits) === bits;
  }
}

/**
 * Returns a key's word and bits, from FNV-1a and a multiplicative hash. They need not resist
 * collisions, because a collision only causes a read of the database.
 */
function locate(key: string): readonly [index: number, bits: number] {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  const index = Math.imul(hash, 0x9e3779b1) >>> (32 - WORD_BITS);
  const mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  // A shift uses only the lowest five bits of its count.
  return [index, (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17))];
}

export interface KeyFilterOptions {
  /** The filter covers the keys that start with one of these ASCII prefixes. */
  readonly prefixes: readonly string[];
  readonly log: Logger;
}

export class KeyFilter {
  readonly #db: Database;
  #options: KeyFilterOptions | undefined;
  /** Receives every written key from the start of the scan. */
  #filter: BloomFilter | undefined;
  #isComplete = false;
  #misses = 0;
  #writes = 0;
  #building: Promise<void> | undefined;

  /**
   * Patches `db.get` and `db.batch`. Call `commitInGroups` afterwards, which turns all other writes
   * into calls of this `db.batch`.
   */
  constructor(db: Database) {
    this.#db = db;
    const get = db.get.bind(db) as (key: string, options?: object) => Promise<unknown>;
    const batch = db.batch.bind(db) as (ops: KeyValueOp[], options: object) => Promise<void>;
    const filteredGet = async (key: string, options?: object): Promise<unknown> => {
      if (this.#isComplete && this.#filter?.mayHave(key) === false) return undefined;
      const value = await get(key, options);
      if (value === undefined) this.#onMiss();
      return value;
    };
    db.get = ((key: string, options?: object) =>
      this.#covers(key) ? filteredGet(key, options) : get(key, options)) as Database['get'];
    db.batch = (async (ops: KeyValueOp[], options: object) => {
      const filter = this.#filter;
      this.#add(ops);
      try {
        await batch(ops, options);
      } finally {
        // A scan that started during this write may have missed its keys. They can exist even if
        // the write failed.
        if (this.#filter !== filter) this.#add(ops);
      }
    }) as unknown as Database['batch'];
  }

  /** May be called once. */
  enable(options: KeyFilterOptions): void {
    this.#options = options;
  }

  /** Disables the filter, and waits until its scan has stopped. */
  async close(): Promise<void> {
    this.#options = undefined;
    await this.#building;
  }

  #covers(key: string): boolean {
    return this.#options?.prefixes.some((prefix) => key.startsWith(prefix)) === true;
  }

  #add(ops: readonly KeyValueOp[]): void {
    const filter = this.#filter;
    if (filter === undefined) return;
    for (const { type, key } of ops) {
      if (type !== 'put' || !this.#covers(key)) continue;
      filter.add(key);
      this.#writes++;
    }
    if (this.#isComplete && this.#writes >= WRITES_BEFORE_REBUILD) this.#discard();
  }

  #onMiss(): void {
    const options = this.#options;
    if (options === undefined || ++this.#misses !== MISSES_BEFORE_BUILD) return;
    this.#building = this.#build(options.prefixes).catch((err: unknown) => {
      // The error may be permanent, so wait much longer before the next scan.
      this.#misses = -100 * MISSES_BEFORE_BUILD;
      this.#filter = undefined;
      options.log.warn(
        { err, hint: CHECK_DISK },
        'failed to scan the database; signing may be slower until a later scan succeeds',
      );
    });
  }

  async #build(prefixes: readonly string[]): Promise<void> {
    const filter = new BloomFilter();
    this.#filter = filter;
    for (const prefix of prefixes) {
      for await (const key of this.#db.keys({ gte: prefix, lt: after(prefix) })) {
        if (this.#options === undefined) return;
        filter.add(key);
      }
    }
    this.#isComplete = true;
  }

  #discard(): void {
    this.#filter = undefined;
    this.#isComplete = false;
    this.#misses = 0;
    this.#writes = 0;
  }
}

/** The first key after all keys that start with `prefix`. */
const after = (prefix: string): string =>
  prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
