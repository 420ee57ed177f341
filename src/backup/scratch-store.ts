/**
 * An in-memory store, through which the daemon's loaders read the rows of a backup or snapshot.
 * @module
 */
import { compareText } from '../base/bytes.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';

/** It is writable, so that the rows can be migrated. */
export function scratchStore(rows: Map<string, Uint8Array>, namespace = ''): KeyValue {
  const batch = async (ops: readonly KeyValueOp[]): Promise<void> => {
    for (const op of ops) {
      if (op.type === 'put') rows.set(namespace + op.key, op.value);
      else rows.delete(namespace + op.key);
    }
  };
  return {
    batch,
    get: async (key) => rows.get(namespace + key),
    put: (key, value) => batch([{ type: 'put', key, value }]),
    del: (key) => batch([{ type: 'del', key }]),
    async *entries(prefix = '', from = '') {
      const found = [...rows].filter(
        ([key]) => key.startsWith(namespace + prefix) && key >= namespace + from,
      );
      for (const [key, value] of found.sort(([a], [b]) => compareText(a, b)))
        yield [key.slice(namespace.length), value];
    },
    sub: (name) => scratchStore(rows, `${namespace}${name}!`),
  };
}
