/**
 * Remembers the last backup of this host and finds the keys whose shares are newer, for the
 * warnings and the `backup` field of `bzzz status`. The node also announces a missing or
 * outdated backup, because an operator may look at another host only.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import type { Cancel, Clock, KeyValue } from '../../base/ports.ts';
import type { KeyAge } from '../../mpc/keys/key-age.ts';

export interface BackupRecord {
  readonly createdAtMs: number;
  /** The epoch of the share in the backup, by key id. */
  readonly epochs: ReadonlyMap<string, number>;
}

const ROW = 'backup';
/** About 70 bytes for each key of which this host ever had a share. */
const ROW_BYTES = 64 * 1_048_576;

const schema = z.strictObject({
  v: z.literal(1),
  createdAtMs: field.uint,
  epochs: z.array(z.tuple([z.string().max(64), field.uint])),
});

/** @param node the `node` namespace. */
export async function lastBackup(node: KeyValue): Promise<BackupRecord | undefined> {
  const bytes = await node.get(ROW);
  if (bytes === undefined) return undefined;
  const { createdAtMs, epochs } = decode('record of the last backup', schema, bytes, ROW_BYTES);
  return { createdAtMs, epochs: new Map(epochs) };
}

/** @param node the `node` namespace. */
export const rememberBackup = (
  node: KeyValue,
  { createdAtMs, epochs }: BackupRecord,
): Promise<void> =>
  node.put(ROW, encode({ v: 1, createdAtMs, epochs: [...epochs] }), { sync: true });

/** Keys whose share on this disk is not in the last backup, or only in an older epoch. */
export const keysWithoutBackup = (
  keys: readonly KeyAge[],
  last: BackupRecord | undefined,
): readonly KeyAge[] =>
  keys.filter(({ keyId, epoch, stored }) => stored && (last?.epochs.get(keyId) ?? -1) < epoch);

/** Time after a change of a key before other hosts are told, so that operators can finish. */
const GRACE_MS = 3_600_000;

/** `missing`: the host never made a backup. `outdated`: its last one lacks current shares. */
export type BackupGap = 'missing' | 'outdated';

/** The gap in this host's backup, if a share has been without a backup for an hour or more. */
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
    onKept(listener: () => void): Cancel;
  };
  /** The setting `node.ignore_warnings`. A gap that is accepted here is not announced. */
  readonly ignored: () => readonly string[];
  /** Called when the gap changes; it begins as undefined. */
  readonly tell: (gap: BackupGap | undefined) => void;
}

const LOOK_MS = 60_000;

/** Checks now, after each backup, and every minute until cancelled. */
export function watchBackup({ clock, keys, backups, ignored, tell }: WatchDeps): Cancel {
  let told: BackupGap | undefined;
  let next: Cancel = () => {};
  const look = (): void => {
    const found = overdueBackup(keys(), backups.last);
    const gap = ignored().includes(found === 'missing' ? 'no-backup' : 'backup')
      ? undefined
      : found;
    if (gap !== told) tell(gap);
    told = gap;
    next();
    next = clock.after(LOOK_MS, look);
  };
  const unsubscribe = backups.onKept(look);
  look();
  return () => {
    unsubscribe();
    next();
  };
}
