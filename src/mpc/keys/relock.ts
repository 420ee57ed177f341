/**
 * Rotates the key-encryption key (KEK): re-encrypts a host's shares under a new passphrase or key
 * file. No daemon may be using the data directory.
 *
 * | step                                             | after a crash during this step |
 * | ------------------------------------------------ | ------------------------------ |
 * | create the new key file, if needed               | the old KEK is valid           |
 * | rewrap all data keys and replace the header row  | the old or new KEK is valid    |
 * | purge the old data keys from the database files  | the next startup repeats it    |
 *
 * The second step is one atomic write. It decrypts only the per-share data keys, never the shares.
 * @module
 */
import type { KeyObject } from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValue, KeyValueOp, Random } from '../../base/ports.ts';
import { DUE, Erasure, SWEEP_DUE } from './erasure.ts';
import type { KeySource } from './keyfile.ts';
import { LOCK_ROW, lockKind, makeLock, type Owner, openLock } from './lock.ts';
import { rewrapShare, type ShareHeader } from './sharefile.ts';

export interface RelockDeps extends Owner {
  /** The keystore's namespace. */
  readonly kv: KeyValue;
  readonly random: Random;
  /** Purges replaced rows from the database files. */
  readonly sweep: () => Promise<void>;
}

export interface Relocked {
  /** Number of shares that were re-encrypted under the new KEK. */
  readonly shares: number;
  /** Number of shares that were already corrupt and were left unchanged. */
  readonly damaged: number;
}

const STATES: ReadonlyMap<string, ShareHeader['state']> = new Map([
  ['a/', 'active'],
  // A disabled share is encrypted as an active one. See stopped-keys.ts.
  ['s/', 'active'],
  ['p/', 'pending'],
]);

export interface Change {
  /**
   * Returns the old source.
   * @param kind the kind of source that currently protects the shares.
   */
  readonly from: (kind: KeySource['kind']) => KeySource;
  /** The new source. If it already unlocks the keystore, only the last step runs. */
  readonly to: KeySource;
}

/**
 * Runs the steps in the table above.
 * @throws WRONG_PASSPHRASE, KEYSTORE_LOCKED or LOOSE_PERMISSIONS, with nothing changed;
 * DISK_FAILED, after which either the old or the new KEK is valid.
 */
export async function relock(deps: RelockDeps, { from, to }: Change): Promise<Relocked> {
  const { kv, random, sweep } = deps;
  const row = await kv.get(LOCK_ROW);
  let done: Relocked = { shares: 0, damaged: 0 };
  if (row === undefined || !(await opens(row, to, deps))) {
    const old = row === undefined ? undefined : await openLock(row, from(lockKind(row)), deps);
    const lock = await makeLock(to, deps, random);
    const { shares, damaged } = await rewrapped(deps, old, lock.kek);
    done = { shares: shares.length, damaged };
    const head = [
      { type: 'put', key: LOCK_ROW, value: lock.row },
      { type: 'put', key: SWEEP_DUE, value: DUE },
    ] as const;
    await kv.batch([...shares, ...head], { sync: true });
  }
  await (await Erasure.open(kv, sweep)).swept();
  return done;
}

async function opens(row: Uint8Array, source: KeySource, owner: Owner): Promise<boolean> {
  if (lockKind(row) !== source.kind) return false;
  try {
    await openLock(row, source, owner);
    return true;
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'WRONG_PASSPHRASE') return false;
    throw thrown;
  }
}

/**
 * Deletes the header row if the keystore has no shares and uses another kind of source than `kind`.
 * This lets the operator switch between a passphrase and a key file until the first share exists.
 * @throws KEYSTORE_LOCKED if the row is corrupt.
 */
export async function forgetUnusedLock(kv: KeyValue, kind: KeySource['kind']): Promise<void> {
  const row = await kv.get(LOCK_ROW);
  if (row === undefined || lockKind(row) === kind) return;
  for await (const [key] of kv.entries()) if (STATES.has(key.slice(0, 2))) return;
  await kv.del(LOCK_ROW, { sync: true });
}

async function rewrapped(
  { kv, random, clusterId, self }: RelockDeps,
  from: KeyObject | undefined,
  to: KeyObject,
): Promise<{ readonly shares: readonly KeyValueOp[]; readonly damaged: number }> {
  const shares: KeyValueOp[] = [];
  let damaged = 0;
  for await (const [key, record] of kv.entries()) {
    const state = STATES.get(key.slice(0, 2));
    if (state === undefined || from === undefined) continue;
    const of = { clusterId, state, id: key.slice(2), party: self };
    try {
      const value = rewrapShare({ from, to }, of, record, random);
      shares.push({ type: 'put', key, value });
    } catch (thrown) {
      if (!(thrown instanceof BzzzError) || thrown.code !== 'SHARE_CORRUPT') throw thrown;
      damaged++;
    }
  }
  return { shares, damaged };
}
