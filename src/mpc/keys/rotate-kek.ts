/**
 * Rotates the key-encryption key (KEK): re-encrypts a host's shares under a new passphrase or key
 * file. No daemon may be using the data directory. Each share is encrypted under its own data key,
 * which the KEK wraps. The keystore's header row holds the parameters for deriving and checking the
 * KEK.
 *
 * | step                                            | after a crash during this step |
 * | ----------------------------------------------- | ------------------------------ |
 * | create the new key file, if needed              | the old KEK is valid           |
 * | rewrap all data keys and replace the header row | the old or new KEK is valid    |
 * | purge the old data keys from the database files | the next startup repeats it    |
 *
 * The second step is one atomic write. It decrypts only the per-share data keys, never the shares.
 * @module
 */
import type { KeyObject } from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValue, KeyValueOp, Random } from '../../base/ports.ts';
import { Erasure, SWEEP_MARKER_ROW, SWEEP_MARKER_VALUE } from './erasure.ts';
import { createKek, KEK_HEADER_ROW, kekSourceKind, type Owner, unlockKek } from './kek.ts';
import type { KeySource } from './keyfile.ts';
import { rewrapShare, type ShareHeader } from './sharefile.ts';

export interface RotateKekDeps extends Owner {
  /** The keystore's namespace. */
  readonly kv: KeyValue;
  readonly random: Random;
  /** Purges replaced rows from the database files. */
  readonly sweep: () => Promise<void>;
}

export interface RotationResult {
  /** Number of shares that were re-encrypted under the new KEK. */
  readonly shares: number;
  /** Number of shares that were already corrupt and were left unchanged. */
  readonly damaged: number;
}

const STATES: ReadonlyMap<string, ShareHeader['state']> = new Map([
  ['a/', 'active'],
  // The share of a stopped key has its own prefix, but is encrypted with the state `active`. See
  // stopped-keys.ts.
  ['s/', 'active'],
  ['p/', 'pending'],
]);

export interface KekSources {
  /**
   * Returns the source (passphrase file or key file) of the old KEK.
   * @param kind the kind of source that currently protects the shares.
   */
  readonly from: (kind: KeySource['kind']) => KeySource;
  /** The new source. If it already unlocks the keystore, only the last step runs. */
  readonly to: KeySource;
  /** Runs after the sources have been checked, and before any row changes. */
  readonly prepare?: () => Promise<void>;
}

/**
 * Runs the steps in the table above.
 * @throws WRONG_PASSPHRASE, KEYSTORE_LOCKED or LOOSE_PERMISSIONS, with nothing changed;
 * DISK_FAILED, after which either the old or the new KEK is valid.
 */
export async function rotateKek(
  deps: RotateKekDeps,
  { from, to, prepare }: KekSources,
): Promise<RotationResult> {
  const { kv, random, sweep } = deps;
  const row = await kv.get(KEK_HEADER_ROW);
  let result: RotationResult = { shares: 0, damaged: 0 };
  if (row === undefined || !(await unlocks(row, to, deps))) {
    const old =
      row === undefined ? undefined : await unlockKek(row, from(kekSourceKind(row)), deps);
    const created = await createKek(to, deps, random);
    const { shares, damaged } = await rewrapAll(deps, old, created.kek);
    result = { shares: shares.length, damaged };
    const headerWrites = [
      { type: 'put', key: KEK_HEADER_ROW, value: created.row },
      { type: 'put', key: SWEEP_MARKER_ROW, value: SWEEP_MARKER_VALUE },
    ] as const;
    await prepare?.();
    await kv.batch([...shares, ...headerWrites], { sync: true });
  } else await prepare?.();
  await (await Erasure.open(kv, sweep)).swept();
  return result;
}

async function unlocks(row: Uint8Array, source: KeySource, owner: Owner): Promise<boolean> {
  if (kekSourceKind(row) !== source.kind) return false;
  try {
    await unlockKek(row, source, owner);
    return true;
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'WRONG_PASSPHRASE') return false;
    throw thrown;
  }
}

/**
 * Deletes the header row if the keystore has no shares and its kind of source differs from `kind`.
 * This lets the operator switch between a passphrase and a key file until the first share exists.
 * @throws KEYSTORE_LOCKED if the row is corrupt.
 */
export async function dropUnusedKek(kv: KeyValue, kind: KeySource['kind']): Promise<void> {
  const row = await kv.get(KEK_HEADER_ROW);
  if (row === undefined || kekSourceKind(row) === kind) return;
  for await (const [key] of kv.entries()) if (STATES.has(key.slice(0, 2))) return;
  await kv.del(KEK_HEADER_ROW, { sync: true });
}

async function rewrapAll(
  { kv, random, clusterId, self }: RotateKekDeps,
  from: KeyObject | undefined,
  to: KeyObject,
): Promise<{ readonly shares: readonly KeyValueOp[]; readonly damaged: number }> {
  const shares: KeyValueOp[] = [];
  let damaged = 0;
  for await (const [key, record] of kv.entries()) {
    const state = STATES.get(key.slice(0, 2));
    if (state === undefined || from === undefined) continue;
    const header = { clusterId, state, id: key.slice(2), party: self };
    try {
      const value = rewrapShare({ from, to }, header, record, random);
      shares.push({ type: 'put', key, value });
    } catch (thrown) {
      if (!(thrown instanceof BzzzError) || thrown.code !== 'SHARE_CORRUPT') throw thrown;
      damaged++;
    }
  }
  return { shares, damaged };
}
