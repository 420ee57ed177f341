/**
 * An LRU cache for records read from the DHT. It is bounded by bytes, and entries can have a TTL.
 * @module
 */
import type { Millis } from '../base/brands.ts';
import type { Clock } from '../base/ports.ts';

export interface CacheOptions {
  /** The limit on the total size of all entries. 0 disables the cache. */
  readonly maxBytes: number;
}

interface Entry<V> {
  readonly value: V;
  readonly bytes: number;
  /** Undefined if the entry never expires. */
  readonly expiresAt: Millis | undefined;
}

/** A generous estimate of the memory used by an entry's key, objects and map slot. */
const ENTRY_OVERHEAD_BYTES = 512;

export class ByteCache<V> {
  #maxBytes: number;
  readonly #clock: Clock;
  /** Ordered from least to most recently used. A Map keeps insertion order, and `get` reinserts. */
  readonly #entries = new Map<string, Entry<V>>();
  #bytes = 0;

  constructor(options: CacheOptions, dependencies: { readonly clock: Clock }) {
    this.#maxBytes = options.maxBytes;
    this.#clock = dependencies.clock;
  }

  /** The total size of all entries, including overhead. */
  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): V | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    if (entry.expiresAt !== undefined && entry.expiresAt <= this.#clock.now()) {
      this.delete(key);
      return undefined;
    }
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    return entry.value;
  }

  /**
   * Stores a value, unless it is larger than the whole cache.
   * @param ttlMs if undefined, the value stays until it is evicted.
   */
  set(key: string, value: V, valueBytes: number, ttlMs?: number): void {
    this.delete(key);
    const bytes = valueBytes + ENTRY_OVERHEAD_BYTES;
    if (bytes > this.#maxBytes) return;
    const expiresAt = ttlMs === undefined ? undefined : ((this.#clock.now() + ttlMs) as Millis);
    this.#entries.set(key, { value, bytes, expiresAt });
    this.#bytes += bytes;
    this.#shrink();
  }

  /** Changes the size limit, and evicts entries as needed. */
  limit(maxBytes: number): void {
    this.#maxBytes = maxBytes;
    this.#shrink();
  }

  #shrink(): void {
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= this.#maxBytes) break;
      this.delete(oldest);
    }
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }

  delete(key: string): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }
}
