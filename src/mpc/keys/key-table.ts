/**
 * A table with one row per key, for data that accompanies the key's state. A key works without its
 * row, which is written independently of the state. The tables are in the keyring's namespace
 * (key-rows.ts).
 * @module
 */
import type { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { decode, encode } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Logger } from '../../base/ports.ts';

export class KeyTable<T> {
  readonly #kv: KeyValue;
  readonly #prefix: string;
  readonly #schema: z.ZodType<T>;
  readonly #rows = new Map<string, T>();

  constructor(kv: KeyValue, prefix: string, schema: z.ZodType<T>) {
    this.#kv = kv;
    this.#prefix = prefix;
    this.#schema = schema;
  }

  async load(log: Logger): Promise<void> {
    for await (const [row, bytes] of this.#kv.entries(this.#prefix)) {
      try {
        this.#rows.set(row, decode('key metadata', this.#schema, bytes, LIMITS.recordBytes));
      } catch (error) {
        // Not fatal: the key works without the row.
        log.warn(
          { row, error: errorText(error), hint: CHECK_DISK },
          'skipped corrupt key metadata on disk',
        );
      }
    }
  }

  get(keyId: KeyId): T | undefined {
    return this.#rows.get(this.#prefix + keyId);
  }

  /** @throws DISK_FAILED. */
  async put(keyId: KeyId, value: T): Promise<void> {
    await this.#kv.put(this.#prefix + keyId, encode(value), { sync: true });
    this.#rows.set(this.#prefix + keyId, value);
  }

  /** @throws DISK_FAILED. */
  async delete(keyId: KeyId): Promise<void> {
    if (this.#rows.delete(this.#prefix + keyId))
      await this.#kv.del(this.#prefix + keyId, { retry: true });
  }
}
