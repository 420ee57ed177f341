/**
 * The changes to stored rows, by data format. `migrate` applies them.
 *
 * To change the shape of a row, add a step to the format of the next release, with one file for each
 * area. The live loader then accepts only the new shape. A step follows these rules:
 *
 * - **It is idempotent, and accepts any mix of old and new rows.** The steps run again after a
 *   salvage, which can bring back overwritten rows, and after release 0.1 has run, which ignores the
 *   format. Rows in a restored store may be in the new shape already.
 * - **Any table may be missing**, because backups and snapshots contain only some.
 * - **It leaves a row that it cannot read as it is** (see rows.ts), together with the rows that it
 *   would have merged into it. The loader or `bzzz salvage` then handles the damage.
 * - **It has its own copy of row names and schemas**, because the live ones change later. It may
 *   import the decoders of signed data, whose encodings never change.
 * - **It depends only on the rows**: no clock, randomness or secret.
 * - **It writes only the rows that change.** They stay in memory until the commit, at about
 *   1.5 KB each plus their size, so a step must not rewrite a table that grows with users' files.
 * @module
 */
import type { KeyValue } from '../../base/ports.ts';
import { migrateDht } from './dht.ts';
import { migrateElection } from './election.ts';
import { foldKeyRows } from './key-rows.ts';
import { migrateOutbox } from './outbox.ts';
import { migrateSessions } from './sessions.ts';
import { migrateSnapshots } from './snapshots.ts';
import { migrateTokens } from './tokens.ts';
import { migrateVersions } from './versions.ts';

/** @param root the whole store, with the changes of earlier steps. Nothing is committed yet. */
type Step = (root: KeyValue) => Promise<void>;

export interface Migration {
  /** The format after these steps. */
  readonly to: number;
  readonly steps: readonly Step[];
}

/** Schedules a compaction, because release 0.1 left deleted shares in the database files. */
const sweepShares: Step = (root) => root.sub('shares').put('sweep', Uint8Array.of(1));

/** In order. Formats 3 to 5 only added kinds of rows, so they have no steps. */
export const MIGRATIONS: readonly Migration[] = [
  { to: 2, steps: [sweepShares] },
  {
    to: 6,
    steps: [
      migrateElection,
      migrateTokens,
      migrateSessions,
      migrateDht,
      migrateOutbox,
      migrateVersions,
      foldKeyRows,
      migrateSnapshots,
    ],
  },
];

/** The format that this release writes, and the newest that it opens. */
export const DATA_FORMAT = Math.max(...MIGRATIONS.map(({ to }) => to));
