/**
 * The steps that migrate the store from one data format to the next. `format.ts` runs them at a
 * start.
 *
 * To add a step, add a line to {@link MIGRATIONS} with a function that reads the store and returns
 * the changes. All steps of a start and the new format number are written in one batch, so a crash
 * leaves none or all of them.
 *
 * - A step must be repeatable. All steps run again if version 0.1.0, which does not know formats,
 *   ran on the data in between, and after a restore, because a backup's rows have format 1. None
 *   runs on the store of a new node.
 * - Rows that version 0.1.0 reads must keep their form for ever: it opens a store of any format.
 * - `bzzz key passphrase` may work on the shares before the first start of a new version, so before
 *   that version's steps.
 * @module
 */
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import { DUE, SWEEP_DUE } from '../mpc/keys/erasure.ts';

export interface Migration {
  /** The format after this step. */
  readonly to: number;
  /**
   * @param root the whole store; read only.
   * @returns changes whose keys are relative to the root; {@link within} makes them.
   */
  readonly changes: (root: KeyValue) => Promise<readonly KeyValueOp[]>;
}

/** Changes of a namespace, with their keys relative to the root. */
export const within = (owner: string, ops: readonly KeyValueOp[]): readonly KeyValueOp[] =>
  ops.map((op) => ({ ...op, key: `${owner}!${op.key}` }));

/**
 * All steps, in the order in which they run. Format 2 adds new namespaces, which begin empty, to
 * the rows of format 1.
 */
export const MIGRATIONS: readonly Migration[] = [
  {
    // Earlier versions left deleted shares in the database files.
    to: 2,
    changes: async () => within('shares', [{ type: 'put', key: SWEEP_DUE, value: DUE }]),
  },
];

/** The format that this version writes. */
export const DATA_FORMAT = Math.max(...MIGRATIONS.map(({ to }) => to));
