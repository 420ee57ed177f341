/**
 * Confirmation of unprotected keys after a restore. A restored host could enforce outdated rules, so
 * it waits until a threshold of other holders report its configuration. At least one of them is
 * honest. Protected keys need receipts instead (redundancy/machine.ts).
 *
 * A holder that was restored too confirms nothing, because all backups may predate the same change.
 * Scripts rely on a fully restored cluster resuming by itself, so such reports still enable the key,
 * but with a warning.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { persistentHolders } from '../certificate/consents.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import type { KeyState } from './key-state-wire.ts';

type Deps = Pick<PartyDeps, 'keyring' | 'protection' | 'log'>;

export class RestoredKeys {
  readonly #deps: Deps;
  readonly #reports = new Map<KeyId, Map<PeerId, KeyState>>();
  /** The configuration hash of each key that was enabled with a warning. */
  readonly #unreviewed = new Map<KeyId, string>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Whether this host's configuration of a key rests only on backups. */
  isUnconfirmed({ key, configHash, isRestored }: KeyEntry): boolean {
    return isRestored || this.#unreviewed.get(key.keyId) === configHash;
  }

  /** The keys that are in use although they are unconfirmed. */
  unreviewed(): readonly KeyEntry[] {
    return [...this.#unreviewed.keys()]
      .flatMap((keyId) => this.#deps.keyring.byId(keyId) ?? [])
      .filter((entry) => entry.retirement === undefined && this.isUnconfirmed(entry));
  }

  /** Ends the warning about a key. */
  dismiss(keyId: KeyId): void {
    this.#unreviewed.delete(keyId);
    this.#reports.delete(keyId);
  }

  /** @throws DISK_FAILED. */
  async record(entry: KeyEntry, peer: PeerId, state: KeyState): Promise<void> {
    const { keyring, protection, log } = this.#deps;
    const { key, configHash } = entry;
    const { keyId, name, threshold } = key;
    if (protection.isProtected(key)) return;
    const reports = this.#reports.get(keyId) ?? new Map<PeerId, KeyState>();
    this.#reports.set(keyId, reports.set(peer, state));
    const agreeing = persistentHolders(key)
      .flatMap((holder) => reports.get(holder) ?? [])
      .filter(({ config }) => config === configHash);
    if (agreeing.filter(({ isRestored }) => !isRestored).length >= threshold) {
      if (!(await keyring.confirm(keyId, entry)))
        return this.record(keyring.get(keyId), peer, state);
      this.dismiss(keyId);
      log.info({ keyId, name }, 'restored key was confirmed by the other holders');
    } else if (agreeing.length >= threshold && entry.isRestored) {
      this.#unreviewed.set(keyId, configHash);
      if (!(await keyring.confirm(keyId, entry)))
        return this.record(keyring.get(keyId), peer, state);
      log.warn(
        { keyId, name, hint: `check the rules with \`bzzz key show ${name}\`` },
        'restored key may have outdated rules, because other holders were restored too',
      );
    }
  }
}
