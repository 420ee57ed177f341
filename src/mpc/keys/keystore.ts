/**
 * The shares of this node, encrypted on disk.
 *
 * A share is `pending` under its session's id until the certificate of its epoch is complete. Then
 * it becomes `active` under the key's id, and replaces the share of the epoch before in the same
 * atomic write. A party states that it has a share only after the pending one was written, read
 * back, decrypted and checked (K1). An active share becomes pending again if a rival link displaces
 * its own (pending-shares.ts). Deleted shares are also removed from the files of the database
 * (erasure.ts).
 * @module
 */

import type { KeyObject } from 'node:crypto';
import { z } from 'zod';
import type { KeyId, SessionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, Random } from '../../base/ports.ts';
import { ELEMENT_BYTES } from '../suite-sizes.ts';
import type { KeyShare } from '../types.ts';
import { Erasure } from './erasure.ts';
import type { KeySource } from './keyfile.ts';
import { LOCK_ROW, makeLock, type Owner, openLock } from './lock.ts';
import { claimedEpoch, openShare, type ShareHeader, sealShare, wipe } from './sharefile.ts';

/** A share, with public data of its session. */
export interface StoredShare {
  /** The code that owns the object wipes `signingShare`. */
  readonly share: KeyShare;
  readonly epoch: number;
  /** Public data that the session needs after a restart. The keystore does not interpret it. */
  readonly attached: Uint8Array;
}

export interface KeystoreDeps extends Owner {
  readonly kv: KeyValue;
  readonly random: Random;
  readonly source: KeySource;
  /** Removes deleted and replaced rows from the database files. Undefined for stores in memory. */
  readonly sweep?: () => Promise<void>;
}

const plainSchema = z.strictObject({
  index: z.int().min(1).max(LIMITS.parties),
  signingShare: field.bytesUpTo(ELEMENT_BYTES),
  attached: field.bytesUpTo(LIMITS.recordBytes),
});

const pendingRow = (sid: SessionId): string => `p/${sid}`;
const activeRow = (keyId: KeyId): string => `a/${keyId}`;
/** Row of a disabled share. Older versions do not look there, so they cannot sign with it. */
const disabledRow = (keyId: KeyId): string => `s/${keyId}`;

/** The unlocked store of shares. */
export class Keystore {
  readonly #deps: KeystoreDeps;
  /** Also used by code that destroys shares in other places. */
  readonly erasure: Erasure;
  #kek: KeyObject | undefined;

  private constructor(deps: KeystoreDeps, erasure: Erasure, kek: KeyObject) {
    this.#deps = deps;
    this.erasure = erasure;
    this.#kek = kek;
  }

  /**
   * Opens the store. The first call also decides whether the KEK comes from a passphrase or a file.
   * @throws WRONG_PASSPHRASE; KEYSTORE_LOCKED: a wrong key file, or a passphrase where the shares
   * need a key file or the reverse; LOOSE_PERMISSIONS; UNSUPPORTED_RUNTIME; DISK_FAILED.
   */
  static async open(deps: KeystoreDeps): Promise<Keystore> {
    const { kv, source, random, sweep } = deps;
    const row = await kv.get(LOCK_ROW);
    let kek: KeyObject;
    if (row === undefined) {
      const lock = await makeLock(source, deps, random);
      await kv.put(LOCK_ROW, lock.row, { sync: true });
      kek = lock.kek;
    } else {
      kek = await openLock(row, source, deps);
    }
    return new Keystore(deps, await Erasure.open(kv, sweep), kek);
  }

  /**
   * Stores a pending share, reads it back, decrypts it and has it checked by `verify` (K1). If any
   * step fails, the share is deleted again.
   * @param verify whether the share matches its verifying share.
   * @throws CONFLICT: the session already has a pending share; DISK_FAILED; SHARE_CORRUPT.
   */
  async putPending(
    sid: SessionId,
    stored: StoredShare,
    verify: (share: KeyShare) => boolean,
  ): Promise<void> {
    const { kv } = this.#deps;
    const header = this.#header('pending', sid, stored.epoch);
    // If a second write failed, the cleanup below would delete a share that was already attested.
    if ((await kv.get(pendingRow(sid))) !== undefined) {
      throw new BzzzError('CONFLICT', `session ${sid} has made a share already`, {
        hint: `nothing to do; \`bzzz session show ${sid}\` tells how it ends`,
      });
    }
    try {
      await kv.put(pendingRow(sid), this.#encrypt(header, stored), { sync: true });
      const back = await this.pending(sid);
      if (back === undefined) throw corrupt(header, 'it was written but cannot be read back');
      const good = verify(back.share);
      wipe(back.share.signingShare);
      if (!good) throw corrupt(header, 'what was read back is not the share of this party');
    } catch (thrown) {
      await kv.del(pendingRow(sid), { sync: true }).catch(() => {
        // Only the first failure is reported. A share that stays is useless: nobody attested it.
      });
      throw toBzzzError(thrown, 'DISK_FAILED');
    }
  }

  /** The decrypted pending share of a session. @throws SHARE_CORRUPT. */
  async pending(sid: SessionId): Promise<StoredShare | undefined> {
    return this.#read('pending', sid, await this.#deps.kv.get(pendingRow(sid)));
  }

  /**
   * Makes a pending share the active share of its key, in one atomic write. Can be repeated.
   * @throws NOT_FOUND: neither a pending nor an active share; SHARE_CORRUPT.
   */
  async activate(sid: SessionId, keyId: KeyId): Promise<void> {
    const { kv } = this.#deps;
    const stored = await this.pending(sid);
    if (stored === undefined) {
      if ((await kv.get(activeRow(keyId))) !== undefined) return;
      throw new BzzzError('NOT_FOUND', `session ${sid} left no share on this host`, {
        why: 'this host got none there, or lost it',
        hint: 'if `bzzz key ls` says that it is lost: `bzzz key repair NAME PEER`',
      });
    }
    const value = this.#encrypt(this.#header('active', keyId, stored.epoch), stored);
    wipe(stored.share.signingShare);
    await this.#replace(activeRow(keyId), () =>
      kv.batch(
        [
          { type: 'put', key: activeRow(keyId), value },
          { type: 'del', key: pendingRow(sid) },
        ],
        { sync: true },
      ),
    );
  }

  /**
   * Stores a rebuilt share as the active one, replacing a damaged one. Checks it like
   * {@link putPending}.
   * @throws DISK_FAILED, SHARE_CORRUPT.
   */
  async restore(
    keyId: KeyId,
    stored: StoredShare,
    verify: (share: KeyShare) => boolean,
  ): Promise<void> {
    const { kv } = this.#deps;
    const header = this.#header('active', keyId, stored.epoch);
    const record = this.#encrypt(header, stored);
    await this.#replace(activeRow(keyId), () => kv.put(activeRow(keyId), record, { sync: true }));
    const back = await this.share(keyId);
    if (back === undefined) throw corrupt(header, 'it was written but cannot be read back');
    const good = back.epoch === stored.epoch && verify(back.share);
    wipe(back.share.signingShare);
    if (good) return;
    await this.#drop(activeRow(keyId));
    throw corrupt(header, 'what was read back is not the share of this party');
  }

  /** Turns the active or disabled share of a key into a pending one, in one atomic write. */
  async displace(keyId: KeyId, id: SessionId, stored: StoredShare): Promise<void> {
    const value = this.#encrypt(this.#header('pending', id, stored.epoch), stored);
    await this.#deps.kv.batch(
      [
        { type: 'put', key: pendingRow(id), value },
        { type: 'del', key: activeRow(keyId) },
        { type: 'del', key: disabledRow(keyId) },
      ],
      { sync: true },
    );
  }

  /** Deletes a pending share. Only for a link that can never come into force. */
  async dropPending(sid: SessionId): Promise<void> {
    await this.#drop(pendingRow(sid));
  }

  /** The decrypted active share of a key. The caller wipes it. @throws SHARE_CORRUPT. */
  async share(keyId: KeyId): Promise<StoredShare | undefined> {
    return this.#read('active', keyId, await this.#deps.kv.get(activeRow(keyId)));
  }

  /** The epoch of a key's active share; undefined if there is none. @throws SHARE_CORRUPT. */
  async activeEpoch(keyId: KeyId): Promise<number | undefined> {
    const record = await this.#deps.kv.get(activeRow(keyId));
    return record === undefined ? undefined : claimedEpoch(record, `active share ${keyId}`);
  }

  /** Moves the share of a key to a row that is not used for signing; see stopped-keys.ts. */
  disable(keyId: KeyId): Promise<void> {
    return this.#move(activeRow(keyId), disabledRow(keyId));
  }

  /** Makes a disabled share active again. */
  enable(keyId: KeyId): Promise<void> {
    return this.#move(disabledRow(keyId), activeRow(keyId));
  }

  /** The decrypted disabled share of a key. The caller wipes it. @throws SHARE_CORRUPT. */
  async disabledShare(keyId: KeyId): Promise<StoredShare | undefined> {
    return this.#read('active', keyId, await this.#deps.kv.get(disabledRow(keyId)));
  }

  /** Keys with a disabled share. */
  async disabledKeys(): Promise<readonly KeyId[]> {
    return (await this.#ids('s/')) as KeyId[];
  }

  /** Deletes a disabled share. */
  async dropDisabled(keyId: KeyId): Promise<void> {
    await this.#drop(disabledRow(keyId));
  }

  /** Deletes the active share of a key. */
  async dropActive(keyId: KeyId): Promise<void> {
    await this.#drop(activeRow(keyId));
  }

  /** Sessions with a pending share. */
  async pendingSessions(): Promise<readonly SessionId[]> {
    return (await this.#ids('p/')) as SessionId[];
  }

  /** Keys with an active share. */
  async activeKeys(): Promise<readonly KeyId[]> {
    return (await this.#ids('a/')) as KeyId[];
  }

  /** Drops the KEK. Later calls that need it throw KEYSTORE_LOCKED. */
  close(): void {
    this.#kek = undefined;
  }

  /** Moves a share in one atomic write, and destroys one that stands in the target row. */
  async #move(from: string, to: string): Promise<void> {
    const { kv } = this.#deps;
    const value = await kv.get(from);
    if (value === undefined) return;
    const change = (): Promise<void> =>
      kv.batch(
        [
          { type: 'put', key: to, value },
          { type: 'del', key: from },
        ],
        { sync: true },
      );
    await this.#replace(to, change);
  }

  async #drop(row: string): Promise<void> {
    const { kv } = this.#deps;
    if ((await kv.get(row)) === undefined) return;
    await this.erasure.destroy(() => kv.del(row, { sync: true }));
  }

  /** Runs a write to a row, and erases the old share if the row had one. */
  async #replace(row: string, change: () => Promise<void>): Promise<void> {
    const isFirst = (await this.#deps.kv.get(row)) === undefined;
    await (isFirst ? change() : this.erasure.destroy(change));
  }

  async #ids(prefix: string): Promise<string[]> {
    const ids: string[] = [];
    for await (const [key] of this.#deps.kv.entries(prefix)) ids.push(key.slice(prefix.length));
    return ids;
  }

  #header(state: ShareHeader['state'], id: string, epoch: number): ShareHeader {
    const { clusterId, self } = this.#deps;
    return { clusterId, state, id, epoch, party: self };
  }

  #key(): KeyObject {
    if (this.#kek === undefined)
      throw new BzzzError('KEYSTORE_LOCKED', 'the daemon has closed its shares', {
        why: 'it is stopping',
        hint: 'try again when it runs again',
      });
    return this.#kek;
  }

  #encrypt(header: ShareHeader, { share, attached }: StoredShare): Uint8Array {
    const plain = encode({ index: share.index, signingShare: share.signingShare, attached });
    try {
      return sealShare(this.#key(), header, plain, this.#deps.random);
    } finally {
      wipe(plain);
    }
  }

  #read(state: ShareHeader['state'], id: string, record?: Uint8Array): StoredShare | undefined {
    if (record === undefined) return undefined;
    const epoch = claimedEpoch(record, `${state} share ${id}`);
    const header = this.#header(state, id, epoch);
    const plain = openShare(this.#key(), header, record);
    try {
      const { index, signingShare, attached } = decode('share', plainSchema, plain, plain.length);
      return { share: { index, signingShare }, epoch, attached };
    } catch (cause) {
      throw corrupt(header, 'its contents are not a share', cause);
    } finally {
      wipe(plain);
    }
  }
}

function corrupt({ state, id }: ShareHeader, why: string, cause?: unknown): BzzzError {
  return new BzzzError('SHARE_CORRUPT', `${state} share ${id} cannot be used`, { why, cause });
}
