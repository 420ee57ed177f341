/**
 * An in-memory store, through which the daemon's loaders read the rows of a backup or snapshot.
 * @module
 */

import { compareText } from '../base/bytes.ts';
import type { KeyValue, KeyValueOp, KeyValueRow } from '../base/ports.ts';
import { migrate } from '../storage/migrations/migrate.ts';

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

/**
 * Brings saved rows to the current data format.
 * @param from the format in which they were saved, if the file records it.
 * @throws SCHEMA_TOO_NEW.
 */
export async function migratedRows<Table extends string>(
  tables: Readonly<Record<Table, Iterable<KeyValueRow>>>,
  from = 1,
): Promise<Record<Table, [string, Uint8Array][]>> {
  const root = scratchStore(new Map());
  const names = Object.keys(tables) as Table[];
  for (const name of names) for (const row of tables[name]) await root.sub(name).put(...row);
  await migrate(root, { from });
  const migrated = {} as Record<Table, [string, Uint8Array][]>;
  for (const name of names)
    migrated[name] = await Array.fromAsync(root.sub(name).entries(), ([key, row]) => [key, row]);
  return migrated;
}
