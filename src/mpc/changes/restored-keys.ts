/**
 * Confirmation of unprotected keys after a restore. A restored host could enforce outdated rules, so
 * it waits until a threshold of other holders report its configuration. At least one of them is
 * honest. Protected keys need receipts instead (redundancy/machine.ts).
 *
 * A holder that was restored too confirms nothing, because all backups may predate the same change.
 * The owner must then review the rules, and run `key start`.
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

  constructor(deps: Deps) {
    this.#deps = deps;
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
      .filter(({ config, isRestored }) => config === configHash && !isRestored);
    if (agreeing.length < threshold) return;
    if (!(await keyring.confirm(keyId, entry))) return this.record(keyring.get(keyId), peer, state);
    this.#reports.delete(keyId);
    log.info({ keyId, name }, 'restored key was confirmed by the other holders');
  }
}
