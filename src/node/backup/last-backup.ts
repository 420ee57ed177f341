/**
 * Records this host's last backup and finds the key shares that it does not cover, for `bzzz
 * status`. A missing or outdated backup is also announced to the other members, because an operator
 * may only ever look at one host.
 * @module
 */

import { z } from 'zod';
import { coarseClock } from '../../base/coarse-clock.ts';
import { decode, encode, field } from '../../base/codec.ts';
import type { Cancel, Clock, KeyValue } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import type { KeyAge } from '../../mpc/keys/key-age.ts';

export interface BackupRecord {
  readonly createdAtMs: number;
  /** The epoch of each backed-up share, by key id. Each refresh or reshare starts a new epoch. */
  readonly epochs: ReadonlyMap<string, number>;
}

const ROW = 'backup';
/** The record needs about 70 bytes for each key that this host has ever held a share of. */
const ROW_BYTES = 64 * 1_048_576;

const schema = z.strictObject({
  v: z.literal(1),
  createdAtMs: field.uint,
  epochs: z.array(z.tuple([z.string().max(64), field.uint])),
});

/**
 * Reads the record of the last backup.
 * @param node the store's `node` namespace.
 */
export async function lastBackup(node: KeyValue): Promise<BackupRecord | undefined> {
  const bytes = await node.get(ROW);
  if (bytes === undefined) return undefined;
  const { createdAtMs, epochs } = decode('last backup record', schema, bytes, ROW_BYTES);
  return { createdAtMs, epochs: new Map(epochs) };
}

/**
 * Durably records a backup as the last one.
 * @param node the store's `node` namespace.
 */
export const rememberBackup = (
  node: KeyValue,
  { createdAtMs, epochs }: BackupRecord,
): Promise<void> =>
  node.put(ROW, encode({ v: 1, createdAtMs, epochs: [...epochs] }), { sync: true });

/**
 * The keys whose local share is missing from the last backup, or is newer than the backed-up one.
 */
export const keysWithoutBackup = (
  keys: readonly KeyAge[],
  last: BackupRecord | undefined,
): readonly KeyAge[] =>
  keys.filter(({ keyId, epoch, stored }) => stored && (last?.epochs.get(keyId) ?? -1) < epoch);

/** Operators get this long after a key change to make a backup before other hosts are warned. */
const GRACE_MS = 3_600_000;

/**
 * `missing`: the host has never made a backup. `outdated`: its last backup lacks current shares.
 */
export type BackupGap = 'missing' | 'outdated';

/** Returns the kind of gap if any share has gone without a backup for at least an hour. */
export function overdueBackup(
  keys: readonly KeyAge[],
  last: BackupRecord | undefined,
): BackupGap | undefined {
  if (!keysWithoutBackup(keys, last).some(({ ageMs }) => ageMs >= GRACE_MS)) return undefined;
  return last === undefined ? 'missing' : 'outdated';
}

export interface WatchDeps {
  readonly clock: Clock;
  readonly keys: () => readonly KeyAge[];
  readonly backups: {
    readonly last: BackupRecord | undefined;
    onConfirmed(listener: () => void): Cancel;
  };
  /** The value of `node.ignore_warnings`. An ignored gap is not announced. */
  readonly ignored: () => readonly string[];
  /** Called when the gap changes. It is not called at the start if there is no gap. */
  readonly onChange: (gap: BackupGap | undefined) => void;
}

const CHECK_MS = 60_000;

/** Checks for a backup gap now, after each backup and every minute, until cancelled. */
export function watchBackup({ clock, keys, backups, ignored, onChange }: WatchDeps): Cancel {
  let reported: BackupGap | undefined;
  const timer = new Timer(coarseClock(clock));
  const check = (): void => {
    const found = overdueBackup(keys(), backups.last);
    const gap = ignored().includes(found === 'missing' ? 'no-backup' : 'backup')
      ? undefined
      : found;
    if (gap !== reported) onChange(gap);
    reported = gap;
    timer.set(CHECK_MS, check);
  };
  const unsubscribe = backups.onConfirmed(check);
  check();
  return () => {
    unsubscribe();
    timer.clear();
  };
}
