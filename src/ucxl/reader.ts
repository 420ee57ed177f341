/**
 * A verifying read-through cache in front of the DHT record store. It does not trust the store:
 * every value is verified again, and invalid ones are logged, counted and never returned.
 *
 * Concurrent reads of one key share one request (singleflight). A write invalidates the cached
 * value and keeps reads in flight from refilling the cache, so a node always reads its own writes.
 * A cached set of signing results is also invalidated when a peer adds to this node's replica.
 * @module
 */
import { type BzzzError, toBzzzError } from '../base/errors.ts';
import type { Env } from '../base/ports.ts';
import type { Found, GetOptions, PutOptions, PutOutcome, RecordStore } from '../dht/store.ts';
import { ByteCache } from './cache.ts';
import { locationKey, type RecordLocation } from './locations.ts';
import { NAMESPACES } from './namespaces.ts';
import type { VerifiedRecord } from './records.ts';

export interface ReaderOptions {
  /** 0 disables the cache. */
  readonly cacheMaxBytes: number;
  /** The TTL for values that may still change. */
  readonly cacheTtlMs: number;
}

export interface ReaderDependencies extends Pick<Env, 'clock' | 'log'> {
  readonly store: RecordStore;
}

export interface ReadOptions {
  readonly timeoutMs?: number;
  /** Bypass the cache. */
  readonly fresh?: boolean;
  /**
   * Query the other replicas even if this node has the value, and merge their values. @default true
   * for values that can grow or be replaced, false for immutable records and content.
   */
  readonly merge?: boolean;
  /** Read only this node's store, bypassing the cache. */
  readonly localOnly?: boolean;
  /**
   * With `merge`, fail unless a majority of the replicas responds. The caller, `Resolver`, enforces
   * that. This class then bypasses the cache, except for a signing result that a majority returned.
   */
  readonly strict?: boolean;
  /**
   * Set after a quorum read of the address's versions. The read then uses neither the cache nor a
   * request that began earlier, and `Resolver` reports unreachable content as NO_QUORUM.
   */
  readonly consistent?: boolean;
  /**
   * For a stale read on a host that may have missed writes: whether a quorum read has fetched
   * the address's versions. If it is false, the result is stale.
   */
  readonly caughtUp?: boolean;
}

/** `records` lists the valid records found, sorted by CID. It may be empty. */
export interface ReadResult {
  readonly records: readonly VerifiedRecord[];
  readonly source: 'cache' | Found['source'];
  readonly holders: Found['holders'];
  /** Whether a majority of the replicas responded. Present only for reads with `merge`. */
  readonly majority?: boolean;
  /** False if too few replicas responded to conclude that the record does not exist. */
  readonly certain?: false;
  /** The validation error, if an invalid value was found. */
  readonly refusal?: BzzzError;
}

/** Cumulative counters for metrics. */
export interface ReadCounters {
  readonly hits: number;
  readonly misses: number;
  /** The number of invalid values that the store returned. */
  readonly refused: number;
}

/**
 * The TTL for a definite "not found". It is short, because the record may be written at any time.
 */
const NEGATIVE_TTL_MS = 5_000;

/**
 * The maximum TTL for signing results. A host without a replica is not told when another result
 * takes precedence, so this bounds how long it disagrees with the others (invariant S6).
 */
const RESULT_TTL_MS = 30_000;

interface CacheEntry {
  readonly location: RecordLocation;
  readonly result: ReadResult;
}

/** A signature stays valid, so asking the majority again could only add another valid one. */
const isConfirmedResult = ({ namespace }: RecordLocation, cached: ReadResult): boolean =>
  namespace === NAMESPACES.perAuthor && cached.majority === true && cached.records.length > 0;

export class VerifiedReader {
  readonly #deps: ReaderDependencies;
  readonly #cache: ByteCache<CacheEntry>;
  #ttlMs: number;
  /** Reads in flight, by location and then by their options. */
  readonly #flights = new Map<string, Map<string, Promise<ReadResult>>>();
  readonly #counters = { hits: 0, misses: 0, refused: 0 };

  constructor(options: ReaderOptions, dependencies: ReaderDependencies) {
    this.#deps = dependencies;
    this.#cache = new ByteCache({ maxBytes: options.cacheMaxBytes }, dependencies);
    this.#ttlMs = options.cacheTtlMs;
    dependencies.store.subscribe((stored) => {
      if (stored.namespace === NAMESPACES.perAuthor) void this.#revalidate(locationKey(stored));
    });
  }

  get counters(): ReadCounters {
    return { ...this.#counters };
  }

  /** The current size of the cache. */
  get cached(): { readonly bytes: number; readonly entries: number } {
    return { bytes: this.#cache.bytes, entries: this.#cache.size };
  }

  clearCache(): void {
    this.#cache.clear();
    this.#flights.clear();
  }

  /** Changes the cache limits. Existing entries keep their TTL. */
  configure({ cacheMaxBytes, cacheTtlMs }: ReaderOptions): void {
    this.#cache.limit(cacheMaxBytes);
    this.#ttlMs = cacheTtlMs;
  }

  /** Writes through to the store, whose errors propagate. */
  async write(
    location: RecordLocation,
    value: Uint8Array,
    options: PutOptions,
  ): Promise<PutOutcome> {
    try {
      return await this.#deps.store.put(location.namespace, location.suffix, value, options);
    } finally {
      // Invalidate after a failure too, because the store may already have saved the value locally.
      this.#cache.delete(locationKey(location));
      this.#flights.delete(locationKey(location));
    }
  }

  /** Reads from the cache or the store, whose errors propagate. */
  async read(location: RecordLocation, options: ReadOptions): Promise<ReadResult> {
    if (options.localOnly === true) return this.#fetch(location, { localOnly: true });
    if (options.consistent === true) return this.#fetch(location, {});
    const cached =
      options.fresh === true ? undefined : this.#cache.get(locationKey(location))?.result;
    if (cached !== undefined && (options.strict !== true || isConfirmedResult(location, cached))) {
      this.#counters.hits++;
      return { ...cached, source: 'cache' };
    }
    this.#counters.misses++;
    const merge = options.merge ?? location.changes !== 'never';
    const variant = `${merge}/${options.timeoutMs}`;
    const flights = this.#flights.getOrInsertComputed(
      locationKey(location),
      () => new Map<string, Promise<ReadResult>>(),
    );
    const running = flights.get(variant);
    if (running !== undefined) return running;
    const flight = this.#fetch(location, {
      ...(merge ? { merge } : {}),
      ...(options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs }),
    });
    flights.set(variant, flight);
    try {
      const result = await flight;
      const overtakenByWrite = this.#flights.get(locationKey(location)) !== flights;
      if (!overtakenByWrite) this.#maybeCache(location, merge, result);
      return result;
    } finally {
      flights.delete(variant);
      if (flights.size === 0 && this.#flights.get(locationKey(location)) === flights) {
        this.#flights.delete(locationKey(location));
      }
    }
  }

  /** Drops a cached set that lacks a record of this node's replica. */
  async #revalidate(key: string): Promise<void> {
    // A read in flight may be about to cache an older set.
    const flights = this.#flights.get(key);
    if (flights !== undefined) await Promise.allSettled(flights.values());
    const cached = this.#cache.get(key);
    if (cached === undefined) return;
    const pins = new Set(cached.result.records.map(({ pin }) => pin));
    try {
      const { records } = await this.#fetch(cached.location, { localOnly: true });
      if (records.every(({ pin }) => pins.has(pin))) return;
    } catch (err) {
      this.#deps.log.debug({ err, record: key }, 'failed to compare a cached record with the disk');
    }
    this.#cache.delete(key);
  }

  async #fetch(location: RecordLocation, options: GetOptions): Promise<ReadResult> {
    const { namespace, suffix } = location;
    const found = await this.#deps.store.get(namespace, suffix, options);
    if (found?.value === undefined) {
      const nothing = { records: [], source: 'local', holders: [] } as const;
      return found === undefined ? nothing : { ...nothing, certain: false };
    }
    const { source, holders } = found;
    // The local backend queries no other replica, and omits `majority`.
    const majority = options.merge === true ? { majority: found.majority === true } : {};
    try {
      // Copy the bytes, because the store may return a view of a buffer that it reuses.
      return { records: location.open(new Uint8Array(found.value)), source, holders, ...majority };
    } catch (thrown) {
      const refusal = toBzzzError(thrown);
      this.#counters.refused++;
      this.#deps.log.warn(
        { namespace, suffix, source, holders, err: refusal },
        'ignored an invalid record replica from another host',
      );
      return { records: [], source, holders, refusal };
    }
  }

  #maybeCache(location: RecordLocation, merge: boolean, result: ReadResult): void {
    // Do not cache: the next read may find a valid value on another replica.
    if (result.refusal !== undefined || result.certain === false) return;
    // Do not cache a mutable record: this node would not notice when it is replaced.
    if (location.changes === 'replaced') return;
    // Do not cache a growing set that came from a single replica. It may be incomplete, and later
    // readers may need the full set.
    if (location.changes === 'grows' && !merge) return;
    const bytes = result.records.reduce((sum, copy) => sum + copy.bytes.length, 0);
    const maxTtlMs = location.namespace === NAMESPACES.perAuthor ? RESULT_TTL_MS : Infinity;
    const positiveTtlMs =
      location.changes === 'grows' ? Math.min(this.#ttlMs, maxTtlMs) : undefined;
    const ttlMs = result.records.length === 0 ? NEGATIVE_TTL_MS : positiveTtlMs;
    this.#cache.set(locationKey(location), { location, result }, bytes, ttlMs);
  }
}
