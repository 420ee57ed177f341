/**
 * A persistent FIFO queue of row names. A size-limited table on disk uses it to find the oldest row
 * to evict. Only the next sequence number is kept in memory.
 *
 * Every name has a sequence number. Names that are added together share an entry, and are evicted
 * together when the first of them is due.
 *
 * | key                              | value                                  |
 * | -------------------------------- | -------------------------------------- |
 * | first sequence number, 12 digits | the names in UTF-8, one per line       |
 * | `next`                           | the next sequence number, as a decimal |
 * @module
 */
import { utf8Bytes } from './bytes.ts';
import type { KeyValue, KeyValueOp } from './ports.ts';

/** Add each name only once, when its row is created. */
export class EvictionOrder {
  readonly #kv: KeyValue;
  readonly #limit: number;
  #next: number;
  /** The sequence number that follows the entry that was evicted last. */
  #evictedUntil = 0;

  private constructor(kv: KeyValue, limit: number, next: number) {
    this.#kv = kv;
    this.#limit = limit;
    this.#next = next;
  }

  /** @param kv a namespace that nothing else uses. @throws DISK_FAILED. */
  static async open(kv: KeyValue, limit: number): Promise<EvictionOrder> {
    const next = await kv.get('next');
    return new EvictionOrder(kv, limit, next === undefined ? 0 : Number(textOf(next)));
  }

  /**
   * Appends at least one name.
   * @returns the names of the rows that the caller must evict, if there are now more than `limit`.
   * @throws DISK_FAILED.
   */
  async add(names: readonly string[]): Promise<readonly string[]> {
    const first = this.#next;
    this.#next += names.length;
    const end = Math.min(first, this.#next - this.#limit);
    const evicted: string[] = [];
    const deletions: KeyValueOp[] = [];
    for (let at = Math.max(this.#evictedUntil, first - this.#limit); at < end; at++) {
      const entry = await this.#kv.get(keyOf(at));
      if (entry === undefined) continue;
      const due = textOf(entry).split('\n');
      evicted.push(...due);
      deletions.push({ type: 'del', key: keyOf(at) });
      at += due.length - 1;
      this.#evictedUntil = Math.max(this.#evictedUntil, at + 1);
    }
    await this.#kv.batch([
      { type: 'put', key: keyOf(first), value: utf8Bytes(names.join('\n')) },
      { type: 'put', key: 'next', value: utf8Bytes(String(this.#next)) },
      ...deletions,
    ]);
    return evicted;
  }
}

const keyOf = (n: number): string => String(n).padStart(12, '0');

const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
