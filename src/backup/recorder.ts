/**
 * Builds the record of a backup (last-backup.ts) while its items are written. A share is recorded
 * only if it matches the verifying share of a link.
 * @module
 */
import type { KeyId } from '../base/brands.ts';
import type { KeyEntry, Keyring } from '../mpc/keys/keyring.ts';
import { earlierLinks, type LinkRef, linkRef } from '../mpc/keys/links.ts';
import { suiteOf } from '../threshold/suites/index.ts';
import type { Suites } from '../threshold/types.ts';
import type { BackupItem } from './contents.ts';
import type { BackupRecord, RecordedKey } from './last-backup.ts';
import { isShareOf, savedShare } from './read-keys.ts';

type Keys = Pick<Keyring, 'list' | 'formerStates'>;

export class BackupRecorder {
  readonly #suites: Suites;
  readonly #keyring: Keys;
  /** The states before the backup began. If the rules change meanwhile, it counts as outdated. */
  readonly #before: ReadonlyMap<KeyId, KeyEntry>;
  readonly #keys = new Map<string, RecordedKey>();

  /** Call this before the first item is read. */
  constructor(suites: Suites, keyring: Keys) {
    this.#suites = suites;
    this.#keyring = keyring;
    this.#before = new Map(keyring.list().map((entry) => [entry.key.keyId, entry]));
  }

  /** The caller still owns the item. */
  add(item: BackupItem): void {
    const [saved] = 'share' in item ? savedShare(item.share) : [];
    if (saved === undefined) return;
    using _owned = saved.share.signingShare;
    const before = this.#before.get(saved.keyId);
    if (before === undefined) return;
    const suite = suiteOf(before.key.suite, this.#suites);
    const link = [before.key, ...earlierLinks(before, this.#keyring)].find((key) =>
      isShareOf(saved, key, suite),
    );
    if (link === undefined) return;
    const others = this.#keys.get(saved.keyId)?.links.filter(({ sid }) => sid !== link.sid) ?? [];
    const links: readonly LinkRef[] = [...others, linkRef(link)].sort((a, b) => b.epoch - a.epoch);
    this.#keys.set(saved.keyId, { links, configHash: before.configHash });
  }

  finish(createdAtMs: number): BackupRecord {
    return { createdAtMs, keys: this.#keys };
  }
}
