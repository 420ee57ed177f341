/**
 * A transaction over a key-value store. Writes are buffered in memory, and reads see them.
 * @module
 */
import type { KeyValue, KeyValueOp, KeyValueRow } from '../../base/ports.ts';

export class Transaction {
  readonly #store: KeyValue;
  /** The new values by key. Undefined marks a deletion. */
  readonly #values = new Map<string, Uint8Array | undefined>();
  /** The keys of `#values`, sorted. */
  readonly #keys: string[] = [];

  /** @param store must not change until the commit. */
  constructor(store: KeyValue) {
    this.#store = store;
  }

  /** The store with the buffered writes. A scan does not see the writes made while it runs. */
  view(prefix = ''): KeyValue {
    return {
      get: async (key) =>
        this.#values.has(prefix + key)
          ? this.#values.get(prefix + key)
          : this.#store.get(prefix + key),
      put: async (key, value) => this.#set(prefix + key, value),
      del: async (key) => this.#set(prefix + key, undefined),
      batch: async (ops) => {
        for (const op of ops) this.#set(prefix + op.key, op.type === 'put' ? op.value : undefined);
      },
      entries: (begin = '', from = begin) => this.#scan(prefix, begin, from > begin ? from : begin),
      sub: (name) => this.view(`${prefix}${name}!`),
    };
  }

  /** Applies all writes in one atomic, synced batch. */
  commit(): Promise<void> {
    const ops = this.#keys.map((key): KeyValueOp => {
      const value = this.#values.get(key);
      return value === undefined ? { type: 'del', key } : { type: 'put', key, value };
    });
    return this.#store.batch(ops, { sync: true });
  }

  #set(key: string, value: Uint8Array | undefined): void {
    if (!this.#values.has(key)) this.#keys.splice(this.#position(key), 0, key);
    this.#values.set(key, value);
  }

  /** The number of written keys that sort before `key`. */
  #position(key: string): number {
    let [low, high] = [0, this.#keys.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#keys[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  async *#scan(prefix: string, begin: string, from: string): AsyncGenerator<KeyValueRow> {
    const end = this.#position(`${prefix}${begin}\uffff`);
    const keys = this.#keys.slice(this.#position(prefix + from), end);
    const written = new Map(keys.map((key) => [key, this.#values.get(key)]));
    let next = 0;
    function* writtenBefore(limit?: string): Generator<KeyValueRow> {
      for (let key = keys[next]; key !== undefined; key = keys[++next]) {
        if (limit !== undefined && key >= limit) return;
        const value = written.get(key);
        if (value !== undefined) yield [key.slice(prefix.length), value];
      }
    }
    for await (const [key, value] of this.#store.entries(prefix + begin, prefix + from)) {
      yield* writtenBefore(key);
      if (!written.has(key)) yield [key.slice(prefix.length), value];
    }
    yield* writtenBefore();
  }
}
