/**
 * Creates a single-entry memoization cache. The returned function calls `compute` only if one of
 * the `inputs` differs, by identity, from the previous call.
 */
export function memoizeLast<T>(): (inputs: readonly unknown[], compute: () => T) => T {
  let last: { readonly inputs: readonly unknown[]; readonly value: T } | undefined;
  return (inputs, compute) => {
    if (last === undefined || last.inputs.some((input, i) => !Object.is(input, inputs[i]))) {
      last = { inputs, value: compute() };
    }
    return last.value;
  };
}

/** Memoizes a function of one argument. Entries are never evicted, so pass only constants. */
export function memoize<K, V extends object>(compute: (key: K) => V): (key: K) => V {
  const known = new Map<K, V>();
  return (key) => {
    const value = known.get(key) ?? compute(key);
    known.set(key, value);
    return value;
  };
}

/** Memoizes a function of one immutable object, for as long as that object exists. */
export function memoizeWeak<K extends object, V>(compute: (key: K) => V): (key: K) => V {
  const known = new WeakMap<K, V>();
  return (key) => {
    if (!known.has(key)) known.set(key, compute(key));
    return known.get(key) as V;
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
    const existed = super.delete(key);
    if (existed) this.changes++;
    return existed;
  }
}
