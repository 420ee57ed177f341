/**
 * An in-memory store, through which the daemon's loaders read the rows of a backup or snapshot.
 * @module
 */
import { compareText } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';

/** One namespace in memory. It is writable, because loading migrates old rows. */
export function scratchStore(rows: Map<string, Uint8Array>): KeyValue {
  const batch = async (ops: readonly KeyValueOp[]): Promise<void> => {
    for (const op of ops) {
      if (op.type === 'put') rows.set(op.key, op.value);
      else rows.delete(op.key);
    }
  };
  return {
    batch,
    get: async (key) => rows.get(key),
    put: (key, value) => batch([{ type: 'put', key, value }]),
    del: (key) => batch([{ type: 'del', key }]),
    async *entries(prefix = '', from = '') {
      const found = [...rows].filter(([key]) => key.startsWith(prefix) && key >= from);
      yield* found.sort(([a], [b]) => compareText(a, b));
    },
    sub() {
      throw new BzzzError('INTERNAL', 'a backup has no nested namespaces');
    },
  };
}
