/**
 * Records this host's last backup and finds the key shares that it does not cover, for `bzzz
 * status`. A missing or outdated backup is also announced to the other members, because an operator
 * may only ever look at one host.
 * @module
 */

import { z } from 'zod';
import type { KeyId, SessionId } from '../base/brands.ts';
import { taggedHashHex } from '../base/bytes.ts';
import { coarseClock } from '../base/coarse-clock.ts';
import { decode, encode, field } from '../base/codec.ts';
import { memoizeLast, memoizeWeak } from '../base/memoize.ts';
import type { Cancel, Clock, KeyValue } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import { type KeyAge, oldestAgeMs } from '../mpc/keys/key-age.ts';
import type { Keyring } from '../mpc/keys/keyring.ts';
import { earlierLinks, type LinkRef, linkRef, linkRefSchema } from '../mpc/keys/links.ts';
import type { BackupFacts } from '../mpc/redundancy/types.ts';

/** What a backup contains of one key. */
export interface RecordedKey {
  /** The links of which it has a share, newest first. */
  readonly links: readonly LinkRef[];
  readonly configHash: string;
}

export interface BackupRecord {
  readonly createdAtMs: number;
  /** By key id. Keys without a share in the backup are left out. */
  readonly keys: ReadonlyMap<string, RecordedKey>;
  /**
   * Set if an earlier release made the backup. It recorded only epochs, so the links and
   * configurations are the ones that this host knew when it was upgraded.
   */
  readonly isInferred?: true;
}

/** The row that all releases read and write. */
const EPOCHS_ROW = 'backup';
/** Valid only if it has the same time as the other row, which a downgraded host may have replaced. */
const KEYS_ROW = 'backup-keys';
/** The record needs about 250 bytes for each key. */
const ROW_BYTES = 64 * 1_048_576;

const id = z.string().max(64);
const epochsSchema = z.strictObject({
  v: z.literal(1),
  createdAtMs: field.uint,
  epochs: z.array(z.tuple([id, field.uint])),
});
const keysSchema = z.strictObject({
  v: z.literal(1),
  createdAtMs: field.uint,
  keys: z.array(z.tuple([id, z.strictObject({ links: z.array(linkRefSchema), configHash: id })])),
  isInferred: z.literal(true).exactOptional(),
});

type Keys = Pick<Keyring, 'byId' | 'formerStates'>;

/**
 * Reads the record of the last backup.
 * @param node the store's `node` namespace.
 * @param keyring completes the record of an earlier release.
 */
export async function lastBackup(
  node: KeyValue,
  keyring?: Keys,
): Promise<BackupRecord | undefined> {
  const [bytes, details] = [await node.get(EPOCHS_ROW), await node.get(KEYS_ROW)];
  if (bytes === undefined) return undefined;
  const { createdAtMs, epochs } = decode('last backup record', epochsSchema, bytes, ROW_BYTES);
  const stored = details && decode('last backup record', keysSchema, details, ROW_BYTES);
  if (stored?.createdAtMs === createdAtMs) {
    const { v: _v, keys, ...rest } = stored;
    return { ...rest, keys: new Map(keys) };
  }
  const keys = new Map<string, RecordedKey>();
  for (const [keyId, epoch] of epochs) {
    const key = keyring && inferKey(keyId as KeyId, epoch, keyring);
    if (key !== undefined) keys.set(keyId, key);
  }
  return { createdAtMs, keys, isInferred: true };
}

function inferKey(keyId: KeyId, epoch: number, keyring: Keys): RecordedKey | undefined {
  const entry = keyring.byId(keyId);
  if (entry === undefined) return undefined;
  const known = [entry.key, ...earlierLinks(entry, keyring)].find((key) => key.epoch === epoch);
  // Certificates omit intermediate links. All hosts derive the same stand-in for such a link.
  const sid = taggedHashHex('bzzz/backup/epoch/1', keyId, String(epoch)) as SessionId;
  const link = known ?? { sid, epoch, threshold: entry.key.threshold };
  return { links: [linkRef(link)], configHash: entry.configHash };
}

/**
 * Durably records a backup as the last one.
 * @param node the store's `node` namespace.
 */
export function rememberBackup(node: KeyValue, record: BackupRecord): Promise<void> {
  const { createdAtMs } = record;
  const keys = [...record.keys];
  const epochs = keys.map(([keyId, { links }]) => [keyId, links[0]?.epoch ?? 0]);
  return node.batch(
    [
      { type: 'put', key: EPOCHS_ROW, value: encode({ v: 1, createdAtMs, epochs }) },
      { type: 'put', key: KEYS_ROW, value: encode({ v: 1, ...record, keys }) },
    ],
    { sync: true },
  );
}

/** What this host tells other hosts about its last backup of a key. */
export function backupOfKey(last: BackupRecord | undefined, keyId: KeyId): BackupFacts | undefined {
  if (last === undefined) return undefined;
  const { links = [], configHash = null } = last.keys.get(keyId) ?? {};
  return { createdAtMs: last.createdAtMs, links, configHash: last.isInferred ? null : configHash };
}

const gapCacheOf = memoizeWeak((_keys: readonly KeyAge[]) => memoizeLast<readonly KeyAge[]>());

/** The keys that neither the last backup nor a snapshot covers in their current state. Memoized. */
export const keysWithoutBackup = (
  keys: readonly KeyAge[],
  last: BackupRecord | undefined,
): readonly KeyAge[] =>
  gapCacheOf(keys)([last], () =>
    keys.filter(({ keyId, sid, configHash, stored, isInSnapshot }) => {
      const saved = last?.keys.get(keyId);
      const isCurrent = saved?.configHash === configHash && saved.links.some((l) => l.sid === sid);
      return stored && !isCurrent && !isInSnapshot;
    }),
  );

/** The names of the keys in a list. Memoized. */
export const namesOfKeys = memoizeWeak((keys: readonly KeyAge[]): readonly string[] =>
  keys.map(({ name }) => name),
);

/** Operators get this long to back up new shares before other hosts are warned. */
export const BACKUP_GRACE_MS = 3_600_000;

/**
 * `missing`: the host has never made a backup. `outdated`: its last backup lacks current shares
 * or rules.
 */
export type BackupGap = 'missing' | 'outdated';

/** Returns the kind of gap if it affects a key whose shares are at least an hour old. */
export function overdueBackup(
  keys: readonly KeyAge[],
  last: BackupRecord | undefined,
): BackupGap | undefined {
  if (oldestAgeMs(keysWithoutBackup(keys, last)) < BACKUP_GRACE_MS) return undefined;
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
