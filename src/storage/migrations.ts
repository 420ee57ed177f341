/**
 * Schema migrations for the store, which `beginRun` applies at startup.
 *
 * To add one, append an entry to {@link MIGRATIONS} with a function that reads the store and
 * returns the changes. All pending migrations and the new format number are written in one atomic
 * batch.
 *
 * - A migration must be idempotent, because all migrations run again in two cases: after a restore,
 *   since backups use format 1, and after release 0.1.0 has run on the data. No migration runs on a
 *   new node's store.
 * - Rows that release 0.1.0 reads must never change shape, because it opens stores of any format.
 * - `bzzz key passphrase` must cope with unmigrated shares, because it may run before a new release
 *   has started the daemon for the first time.
 * @module
 */
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import { SWEEP_MARKER_ROW, SWEEP_MARKER_VALUE } from '../mpc/keys/erasure.ts';

export interface Migration {
  /** The format after this migration. */
  readonly to: number;
  /**
   * @param root the whole store, which must only be read.
   * @returns changes with keys relative to the root; see {@link inNamespace}.
   */
  readonly changes: (root: KeyValue) => Promise<readonly KeyValueOp[]>;
}

/** Prefixes the keys of changes with their namespace. */
export const inNamespace = (namespace: string, ops: readonly KeyValueOp[]): readonly KeyValueOp[] =>
  ops.map((op) => ({ ...op, key: `${namespace}!${op.key}` }));

/** All migrations, in order. Format 2 is format 1 plus new namespaces, which start empty. */
export const MIGRATIONS: readonly Migration[] = [
  {
    // Schedule a compaction, because earlier releases left deleted shares in the database files.
    to: 2,
    changes: async () =>
      inNamespace('shares', [{ type: 'put', key: SWEEP_MARKER_ROW, value: SWEEP_MARKER_VALUE }]),
  },
];

/** The format that this release writes, unless a feature raises it. See format.ts. */
export const DATA_FORMAT = Math.max(...MIGRATIONS.map(({ to }) => to));
