/**
 * Creates backups of a running node for `bzzz backup`. A backup is recorded as the last one only
 * after the client confirms that it has stored the file.
 * @module
 */

import { BoundedMap } from '../base/bounded-map.ts';
import type { KeyId } from '../base/brands.ts';
import { BzzzError, errorText, toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { Listeners } from '../base/listeners.ts';
import type { Cancel, KeyValue, Logger, Random } from '../base/ports.ts';
import type { Keyring } from '../mpc/keys/keyring.ts';
import { SUITE_TABLE } from '../threshold/suites/index.ts';
import { type CollectDeps, collect } from './collect.ts';
import { type BackupItem, type BackupSummary, summaryOf } from './contents.ts';
import { type EncryptedBackup, encryptBackup } from './file.ts';
import { type BackupRecord, lastBackup, rememberBackup } from './last-backup.ts';
import { BackupRecorder } from './recorder.ts';

export interface MakerDeps extends CollectDeps {
  readonly keyring: Pick<Keyring, 'list' | 'byId' | 'formerStates'>;
  readonly random: Random;
  readonly log: Logger;
  /** Called when all items of a backup have been read. */
  readonly onCreated: (summary: BackupSummary) => void;
}

/** How many recent backups a client can still confirm. */
const MAX_UNCONFIRMED = 8;

export interface MadeBackup {
  readonly record: BackupRecord;
  /** The keys whose share was left out because it is corrupt. */
  readonly damaged: readonly KeyId[];
}

export class BackupMaker {
  readonly #deps: MakerDeps;
  readonly #node: KeyValue;
  readonly #made = new BoundedMap<number, MadeBackup>(MAX_UNCONFIRMED);
  readonly #listeners = new Listeners();
  #last: BackupRecord | undefined;

  private constructor(deps: MakerDeps, node: KeyValue, last: BackupRecord | undefined) {
    this.#deps = deps;
    this.#node = node;
    this.#last = last;
  }

  /** @throws DISK_FAILED. */
  static async open(deps: MakerDeps): Promise<BackupMaker> {
    const node = deps.store.sub('node');
    const last = await lastBackup(node, deps.keyring).catch((thrown: unknown) => {
      const { code, message } = toBzzzError(thrown);
      if (code !== 'BAD_MESSAGE') throw thrown;
      // The record of the last backup is unreadable, perhaps because a newer release wrote it. It
      // only serves to remind the operator, so start without it.
      deps.log.warn(
        { code, hint: 'create a new backup with `bzzz backup FILE --passphrase-file F`' },
        `cannot read the time of the last backup: ${message}`,
      );
      return undefined;
    });
    if (last?.isInferred) {
      // Store the inferred rules, so that a later change outdates the backup. A full disk must not
      // stop the daemon.
      await rememberBackup(node, last).catch((error: unknown) =>
        deps.log.warn(
          { error: errorText(error), hint: CHECK_DISK },
          'failed to update the record of the last backup',
        ),
      );
    }
    return new BackupMaker(deps, node, last);
  }

  /** The last confirmed backup, if there is one. */
  get last(): BackupRecord | undefined {
    return this.#last;
  }

  /**
   * Creates an encrypted backup.
   * @param passphrase the caller must wipe it.
   * @param isPartialAllowed whether to leave out corrupt shares instead of failing.
   * @throws BAD_REQUEST if the passphrase is too short; SHARE_CORRUPT and DISK_FAILED, which a
   * streamed backup may also throw during iteration.
   */
  async make(
    passphrase: Uint8Array,
    isPartialAllowed = false,
  ): Promise<EncryptedBackup & { readonly summary: () => BackupSummary }> {
    const { keyring, log, onCreated } = this.#deps;
    const recorder = new BackupRecorder(SUITE_TABLE, keyring);
    const damaged: KeyId[] = [];
    const { head, items } = collect(this.#deps, ({ state, id }, error) => {
      if (!isPartialAllowed) throw error;
      log.warn({ state, id, hint: CHECK_DISK }, 'a corrupt share was left out of the backup');
      // A pending share is not in use, and its key is named only inside the encrypted row.
      if (state === 'active') damaged.push(id as KeyId);
    });
    let shares = 0;
    const summary = (): BackupSummary => summaryOf(head, shares);
    const made = this.#made;
    async function* recorded(): AsyncGenerator<BackupItem> {
      for await (const item of items) {
        if ('share' in item) shares++;
        recorder.add(item);
        yield item;
      }
      made.set(head.createdAtMs, { record: recorder.finish(head.createdAtMs), damaged });
      onCreated(summary());
    }
    const backup = { head, items: recorded() };
    return { ...(await encryptBackup(backup, passphrase, this.#deps.random)), summary };
  }

  /**
   * Records that the client has stored the backup created at `createdAtMs`.
   * @throws NOT_FOUND if this process did not create it, or has created too many since.
   */
  async confirm(createdAtMs: number): Promise<MadeBackup> {
    const made = this.#made.get(createdAtMs);
    if (made === undefined) {
      const time = new Date(createdAtMs).toISOString();
      throw new BzzzError('NOT_FOUND', `this daemon has no record of a backup created at ${time}`, {
        hint: 'create a new backup',
        details: { createdAt: time },
      });
    }
    await rememberBackup(this.#node, made.record);
    this.#last = made.record;
    this.#listeners.emit();
    return made;
  }

  /**
   * Calls `listener` after each confirmed backup.
   * @returns a function that unsubscribes.
   */
  onConfirmed(listener: () => void): Cancel {
    return this.#listeners.add(listener);
  }
}
