/**
 * A persistent FIFO queue of row names. A size-limited table on disk uses it to find the oldest row
 * to evict. Only the next sequence number is kept in memory.
 *
 * | key                        | value                                  |
 * | -------------------------- | -------------------------------------- |
 * | sequence number, 12 digits | the row's name, in UTF-8               |
 * | `next`                     | the next sequence number, as a decimal |
 * @module
 */
import { utf8Bytes } from './bytes.ts';
import type { KeyValue } from './ports.ts';

/** Add each name only once, when its row is created. */
export class EvictionOrder {
  readonly #kv: KeyValue;
  readonly #limit: number;
  #next: number;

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
   * Appends a name.
   * @returns the name of the row that the caller must evict, if there are now more than `limit`.
   * @throws DISK_FAILED.
   */
  async add(name: string): Promise<string | undefined> {
    const sequence = this.#next++;
    const oldestKey = keyOf(sequence - this.#limit);
    const evicted = sequence < this.#limit ? undefined : await this.#kv.get(oldestKey);
    await this.#kv.batch([
      { type: 'put', key: keyOf(sequence), value: utf8Bytes(name) },
      { type: 'put', key: 'next', value: utf8Bytes(String(this.#next)) },
      ...(evicted === undefined ? [] : [{ type: 'del' as const, key: oldestKey }]),
    ]);
    return evicted && textOf(evicted);
  }
}

const keyOf = (n: number): string => String(n).padStart(12, '0');

const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);
