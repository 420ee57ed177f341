/**
 * A write batch with read-your-writes semantics. It buffers changes to a key-value store so that
 * they can be committed atomically.
 * @module
 */
import type { KeyValue, KeyValueOp } from './ports.ts';

/** Reads see the buffered changes. To commit them, pass `ops` to `KeyValue.batch`. */
export class WriteBatch {
  readonly #kv: Pick<KeyValue, 'get' | 'entries'>;
  readonly #changed = new Map<string, Uint8Array | undefined>();

  constructor(kv: Pick<KeyValue, 'get' | 'entries'>) {
    this.#kv = kv;
  }

  get(key: string): Promise<Uint8Array | undefined> {
    return this.#changed.has(key) ? Promise.resolve(this.#changed.get(key)) : this.#kv.get(key);
  }

  put(key: string, value: Uint8Array): void {
    this.#changed.set(key, value);
  }

  del(key: string): void {
    this.#changed.set(key, undefined);
  }

  /** Yields the rows whose key starts with `prefix`, in key order. */
  async *entries(prefix: string): AsyncGenerator<readonly [string, Uint8Array]> {
    const added: (readonly [string, Uint8Array])[] = [];
    for (const [key, value] of this.#changed) {
      if (value !== undefined && key.startsWith(prefix)) added.push([key, value]);
    }
    added.sort(([a], [b]) => (a < b ? -1 : 1));
    for await (const row of this.#kv.entries(prefix)) {
      while (added[0] !== undefined && added[0][0] < row[0]) {
        yield added[0];
        added.shift();
      }
      if (!this.#changed.has(row[0])) yield row;
    }
    yield* added;
  }

  get isEmpty(): boolean {
    return this.#changed.size === 0;
  }

  get ops(): readonly KeyValueOp[] {
    return [...this.#changed].map(([key, value]) =>
      value === undefined ? { type: 'del', key } : { type: 'put', key, value },
    );
  }
}
