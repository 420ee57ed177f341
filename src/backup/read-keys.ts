/**
 * Reads the keys in a decrypted backup or a salvaged store, without a data directory. The rows are migrated and loaded
 * in memory as after a restore, so every certificate is verified.
 * @module
 */

import { z } from 'zod';
import type { KeyId } from '../base/brands.ts';
import { decode, field } from '../base/codec.ts';
import { BzzzError, isBadMessage } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Logger } from '../base/ports.ts';
import type { CertificateDeps } from '../mpc/certificate/link.ts';
import { earlierStates } from '../mpc/certificate/recovery.ts';
import { createEntry } from '../mpc/keys/key-entry.ts';
import { type KeyEntry, Keyring } from '../mpc/keys/keyring.ts';
import { matchesLink } from '../mpc/keys/links.ts';
import type { KeyInfo } from '../mpc/types.ts';
import { suiteOf } from '../threshold/suites/index.ts';
import type { KeyShare, Sharing } from '../threshold/types.ts';
import type { BackupHead, BackupShare, DecryptedBackup } from './contents.ts';
import { migratedRows, scratchStore } from './scratch-store.ts';

/** An active, disabled, pending or retained share. It has not been matched with a link yet. */
export interface SavedShare {
  readonly keyId: KeyId;
  readonly epoch: number;
  /** Whether the share was pending or retained, and therefore not in use. */
  readonly isPending: boolean;
  readonly share: KeyShare;
}

export interface SavedState {
  readonly entry: KeyEntry;
  /** The host's share of the state's link, checked against its verifying share. */
  readonly share: KeyShare | undefined;
}

export interface SavedKey {
  /** The state of the key when it was saved. */
  readonly current: KeyEntry;
  /** The current state and then the former states, newest first. */
  readonly states: readonly SavedState[];
}

/** The keys of one host. The object owns its shares, and wipes them when it is disposed. */
export interface SavedKeys extends Disposable {
  readonly keys: ReadonlyMap<KeyId, SavedKey>;
  /** All shares, including those of links that only other hosts know. */
  readonly shares: readonly SavedShare[];
  /** The keys whose certificate is present but does not verify. */
  readonly damaged: readonly KeyId[];
}

export interface ReadOptions {
  /** A key name or id. Other keys may be left out, which saves verifying their certificates. */
  readonly only?: string;
  readonly certificates?: CertificateDeps;
}

type Rows = Map<string, Uint8Array>;

/**
 * Reads a backup's keys and shares. The result stays valid after the backup is closed.
 * @throws BAD_MESSAGE if the file changes while it is read.
 */
export async function readBackupKeys(
  backup: Pick<DecryptedBackup, 'items'> & {
    readonly head: Pick<BackupHead, 'self' | 'clusterId' | 'createdAtMs'>;
  },
  { only, certificates = {} }: ReadOptions = {},
): Promise<SavedKeys> {
  const { self, clusterId, createdAtMs } = backup.head;
  const shares: SavedShare[] = [];
  const wipe = (): void => {
    for (const { share } of shares) share.signingShare.wipe();
  };
  try {
    const rows: Rows = new Map();
    for await (const item of backup.items()) {
      if ('share' in item) shares.push(...savedShare(item.share));
      else if (item.table === 'keys') rows.set(item.row[0], new Uint8Array(item.row[1]));
    }
    const wanted = only === undefined ? rows : rowsMentioning(only, rows);
    const kv = scratchStore(new Map((await migratedRows({ keys: wanted })).keys));
    const listed = await Array.fromAsync(kv.entries('h/'), ([row]) => keyIdInRow(row));
    const keyring = await Keyring.open({
      kv,
      self,
      clusterId,
      certificates,
      roster: () => {
        throw new BzzzError('INTERNAL', 'no key can be added to a backup');
      },
      wallMs: () => createdAtMs,
      log: SILENT,
    });
    const byKey = Map.groupBy(shares, ({ keyId }) => keyId);
    const keys = new Map<KeyId, SavedKey>();
    for (const current of keyring.list()) {
      const { keyId } = current.key;
      const suite = suiteOf(current.key.suite, certificates.suites);
      const former = keyring.formerStates(keyId);
      keys.set(keyId, {
        current,
        states: matchStates(current, former, byKey.get(keyId) ?? [], suite),
      });
    }
    const damaged = listed.filter((keyId) => !keys.has(keyId));
    return { keys, shares, damaged, [Symbol.dispose]: wipe };
  } catch (thrown) {
    wipe();
    throw thrown;
  }
}

function matchStates(
  current: KeyEntry,
  former: readonly KeyEntry[],
  shares: readonly SavedShare[],
  suite: Sharing,
): readonly SavedState[] {
  const match = (entry: KeyEntry): SavedState => ({
    entry,
    share: shares.find((saved) => isShareOf(saved, entry.key, suite))?.share,
  });
  const stored = [current, ...former].map(match);
  const isUnmatched = ({ share }: Pick<SavedState, 'share'>): boolean =>
    share !== undefined && !stored.some((state) => state.share === share);
  if (!shares.some(isUnmatched)) return stored;
  // A share has no former state if the key's state was lost. The certificate may have its link.
  const earlier = earlierStates(current.state).map((state) => match(createEntry(state, current)));
  return [...stored, ...earlier.filter(isUnmatched).reverse()];
}

/** Like `matchesLink`, but also checks the epoch, and returns false for an invalid scalar. */
export function isShareOf({ epoch, share }: SavedShare, key: KeyInfo, suite: Sharing): boolean {
  try {
    return epoch === key.epoch && matchesLink(share, key, suite);
  } catch (error) {
    if (error instanceof BzzzError && error.code === 'SHARE_CORRUPT') return false;
    throw error;
  }
}

const attachedSchema = z.looseObject({ keyId: field.hash<KeyId>() });

/** Copies a share. A pending share that does not name its key is useless, and is left out. */
function savedShare(stored: BackupShare): SavedShare[] {
  const { state, id, epoch, index, signingShare, attached } = stored;
  const isPending = state === 'pending';
  try {
    const keyId = isPending
      ? decode('pending share', attachedSchema, attached, LIMITS.recordBytes).keyId
      : (id as KeyId);
    return [{ keyId, epoch, isPending, share: { index, signingShare: signingShare.copy() } }];
  } catch (error) {
    if (isBadMessage(error)) return [];
    throw error;
  }
}

const keyIdInRow = (row: string): KeyId => (row.split('/')[1] ?? '') as KeyId;

/** Selects the rows of the keys that may have this name or id. A certificate contains the name. */
function rowsMentioning(nameOrId: string, rows: Rows): Rows {
  const ids = new Set([nameOrId]);
  for (const [row, value] of rows) {
    if (Buffer.from(value).includes(nameOrId)) ids.add(keyIdInRow(row));
  }
  return new Map([...rows].filter(([row]) => ids.has(keyIdInRow(row))));
}

/** For daemon code that runs in a command. The command reports any problems itself. */
export const SILENT: Logger = { error() {}, warn() {}, info() {}, debug() {}, child: () => SILENT };
