/**
 * Creates a single-entry memoization cache. The returned function calls `compute` only if one of
 * the `inputs` differs, by identity, from the previous call.
 */
export function keeper<T>(): (from: readonly unknown[], make: () => T) => T {
  let last: { readonly from: readonly unknown[]; readonly value: T } | undefined;
  return (from, make) => {
    if (last === undefined || last.from.some((one, i) => !Object.is(one, from[i]))) {
      last = { from, value: make() };
    }
    return last.value;
  };
}

/**
 * A map that counts its modifications. Use `changes` as a memoization input for values derived from
 * the whole map.
 */
export class CountingMap<K, V> extends Map<K, V> {
  changes = 0;

  override set(key: K, value: V): this {
    if (!this.has(key) || this.get(key) !== value) this.changes++;
    return super.set(key, value);
  }

  override delete(key: K): boolean {
    const isKnown = super.delete(key);
    if (isKnown) this.changes++;
    return isKnown;
  }
}
