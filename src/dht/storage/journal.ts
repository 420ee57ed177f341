/**
 * The journal: durable storage for the DHT records that this node wrote. Every put first writes
 * here with fsync, so that a network failure cannot lose an acknowledged record. The number of
 * *evictable* records, such as published signatures, can be limited; the oldest are then deleted.
 *
 * There must be only one `Journal` per database, because it serializes the merges of each key in
 * memory.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import { equalBytes, toHex, utf8Bytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { EvictionOrder } from '../../base/eviction-order.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, KeyValue, Logger, Random } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import { nameOf, type Rule, type Rules } from '../rules.ts';
import type { Namespace, Stored } from '../store.ts';
import { entryOf, RecordIndex } from './record-index.ts';

export interface JournalDeps {
  /** A namespace that nothing else uses. Its keys are `<namespace>/<suffix>`. */
  readonly disk: KeyValue;
  readonly rules: Rules;
  readonly random: Random;
  readonly log: Logger;
  readonly counters: Counters;
  /**
   * `order` stores the order in which evictable records were written, and `limit` is how many of
   * them to keep. By default all are kept.
   */
  readonly results?: { readonly order: KeyValue; readonly limit: number };
  /** Whether the record store can take new content. Defaults to always. */
  readonly hasCapacity?: () => boolean;
}

/** The key that the disk check uses. It is not a valid record name. */
const CHECK_KEY = '~check';
/** Maximum number of bytes queued for writing. Further writes are rejected. */
const MAX_WAITING_BYTES = 64 * 1_048_576;

/** Writes to the same key are serialized. Writes to different keys run concurrently. */
export class Journal {
  /**
   * The records that this node's datastore may lack. The journal adds each write, and anti-entropy
   * removes the records that it finds in the datastore.
   */
  readonly unserved = new RecordIndex();
  readonly #deps: JournalDeps;
  readonly #keyQueue = new KeyQueue();
  readonly #listeners: Listeners<Stored>;
  /** The evictable records, in the order in which they were written. */
  #order: Promise<EvictionOrder> | undefined;
  #waitingBytes = 0;
  /** The records whose last write failed, and whether they were new. A retry repeats all steps. */
  readonly #failed = new BoundedMap<string, boolean>(1_024);

  constructor(deps: JournalDeps) {
    this.#deps = deps;
    this.#listeners = new Listeners(deps.log);
    this.#order = deps.results && EvictionOrder.open(deps.results.order, deps.results.limit);
    // Every write of an evictable record awaits this promise and logs its error.
    this.#order?.catch(() => {});
  }

  /**
   * Merges `value` into the stored value, writes the result with fsync, and reads it back.
   * @returns the merged value.
   * @throws BAD_MESSAGE; DISK_FAILED; BUSY if too many bytes are queued; TOO_LARGE for new content
   * if the record store is full.
   */
  async write(key: Uint8Array, value: Uint8Array): Promise<Uint8Array> {
    const rule = this.#deps.rules.check(key, value);
    if (this.#waitingBytes + value.length > MAX_WAITING_BYTES) {
      throw new BzzzError('BUSY', 'too many records are waiting to be written to disk', {
        hint: 'try again in a moment',
        details: { waitingBytes: this.#waitingBytes },
      });
    }
    this.#waitingBytes += value.length;
    // Copy the value, because the caller could modify its buffer after validation.
    const checked = new Uint8Array(value);
    try {
      return await this.#keyQueue.run(nameOf(rule), () => this.#mergeInto(rule, checked));
    } finally {
      this.#waitingBytes -= value.length;
    }
  }

  /**
   * @returns undefined if the value is missing or corrupt.
   * @throws DISK_FAILED.
   */
  async read(key: Uint8Array): Promise<Uint8Array | undefined> {
    const { disk, rules } = this.#deps;
    return this.#valid(key, await disk.get(nameOf(rules.of(key))));
  }

  /** Yields the keys of all records in known namespaces. */
  async *keys(): AsyncGenerator<Uint8Array> {
    for await (const [key] of this.entries()) yield key;
  }

  /** Like `keys`, with the values, which are not validated. */
  async *entries(): AsyncGenerator<readonly [key: Uint8Array, value: Uint8Array]> {
    const { disk, rules, counters } = this.#deps;
    for await (const [name, value] of disk.entries()) {
      const slash = name.indexOf('/');
      if (slash < 0) continue;
      try {
        yield [rules.key(name.slice(0, slash), name.slice(slash + 1)), value];
      } catch {
        // One corrupt name must not stop the other records from being republished.
        counters.add('localCorrupt');
      }
    }
  }

  /**
   * Deletes records that this node is evicting or erasing from its replicas. If they stayed in the
   * journal, they would be republished.
   */
  async drop(records: readonly Stored[]): Promise<void> {
    const names = records.map(({ namespace, suffix }) => `${namespace}/${suffix}`);
    await Promise.all(names.map((name) => this.#keyQueue.run(name, () => this.#delete(name))));
  }

  /** Checks the disk by writing, reading and deleting a value with fsync. @throws DISK_FAILED. */
  async checkDisk(): Promise<void> {
    const { disk, random } = this.#deps;
    await this.#keyQueue.run(CHECK_KEY, async () => {
      const value = random.bytes(16);
      await disk.put(CHECK_KEY, value, { sync: true });
      const readBack = await disk.get(CHECK_KEY);
      await disk.del(CHECK_KEY);
      requireSame(value, readBack);
    });
  }

  /** Calls `listener` whenever a record changes. */
  onStored(listener: (stored: Stored) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /** Returns a copy of `raw` if it is valid. */
  #valid(key: Uint8Array, raw: Uint8Array | undefined): Uint8Array | undefined {
    const { rules, counters } = this.#deps;
    if (raw === undefined) return undefined;
    try {
      rules.check(key, raw);
    } catch {
      counters.add('localCorrupt');
      return undefined;
    }
    return new Uint8Array(raw);
  }

  async #mergeInto(rule: Rule, value: Uint8Array): Promise<Uint8Array> {
    const { disk, rules } = this.#deps;
    const { namespace, suffix } = rule;
    const raw = await disk.get(nameOf(rule));
    const wasNew = this.#failed.get(nameOf(rule));
    const isRetry = wasNew !== undefined;
    // Skip validation, which is expensive: the same bytes have just been validated.
    if (!isRetry && raw !== undefined && equalBytes(raw, value)) return value;
    const key = rules.key(namespace.name, suffix);
    const current = this.#valid(key, raw);
    const merged = current === undefined ? value : rules.merge(rule, current, value);
    if (!isRetry && current !== undefined && equalBytes(merged, current)) return current;
    if (raw === undefined) this.#requireCapacity(namespace, merged);
    const isNew = raw === undefined || wasNew === true;
    try {
      await disk.put(nameOf(rule), merged, { sync: true });
      requireSame(merged, await disk.get(nameOf(rule)));
    } catch (thrown) {
      this.#failed.set(nameOf(rule), isNew);
      throw thrown;
    }
    this.#failed.delete(nameOf(rule));
    this.unserved.set(entryOf(key, merged));
    this.#listeners.emit({ namespace: namespace.name, suffix });
    if (isNew && namespace.isEvictable === true) this.#addResult(nameOf(rule));
    return merged;
  }

  /**
   * Evictable records always fit, because they displace older ones. Reserved records, which the
   * cluster needs to function, are always accepted too.
   */
  #requireCapacity({ isEvictable, isReserved }: Namespace, value: Uint8Array): void {
    if (
      isEvictable === true ||
      isReserved?.(value) === true ||
      this.#deps.hasCapacity?.() !== false
    )
      return;
    throw new BzzzError('TOO_LARGE', 'the record store on this host is full', {
      why: 'small content is stored permanently, and there are no signing results left to evict',
      hint: 'store the content on another host (run `bzzz status` on that host to check its usage)',
    });
  }

  /**
   * Appends a record to the eviction order, and deletes the oldest record if there are too many.
   */
  #addResult(name: string): void {
    const { results } = this.#deps;
    // If the order could not be opened, try again.
    this.#order =
      results && this.#order?.catch(() => EvictionOrder.open(results.order, results.limit));
    this.#order
      ?.then((order) => this.#append(order, name))
      .catch((err: unknown) =>
        this.#deps.log.warn({ err, hint: CHECK_DISK }, 'failed to delete an old record'),
      );
  }

  async #append(order: EvictionOrder, name: string): Promise<void> {
    for (const oldest of await order.add([name])) await this.#delete(oldest);
  }

  async #delete(name: string): Promise<void> {
    await this.#deps.disk.del(name);
    this.unserved.removeKey(utf8Bytes(`/ucxl/${name}`));
  }
}

function requireSame(written: Uint8Array, readBack: Uint8Array | undefined): void {
  if (readBack !== undefined && equalBytes(readBack, written)) return;
  const describe = (bytes: Uint8Array): string =>
    `${bytes.length} bytes ${toHex(bytes.slice(0, 16))}`;
  throw new BzzzError('DISK_FAILED', 'data read back from disk does not match the data written', {
    why: `wrote ${describe(written)}, read ${readBack === undefined ? 'nothing' : describe(readBack)}`,
  });
}
