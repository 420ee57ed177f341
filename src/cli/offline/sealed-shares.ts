/**
 * Opens the seals in a snapshot or backup with recovery keys.
 * @module
 */

import type { SavedKey, SavedKeys, SavedShare, SavedState } from '../../backup/read-keys.ts';
import type { SnapshotKey } from '../../backup/snapshot/contents.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import { openOwnSeal } from '../../mpc/redundancy/seal-set.ts';

/** Returns the verified shares of one holder. Invalid seals are listed in `faults`. */
export async function openSeals(
  sealed: Iterable<SnapshotKey>,
  holder: PeerId,
  recoveryKey: RecoveryKey,
): Promise<SavedKeys & { readonly faults: readonly string[] }> {
  const keys = new Map<KeyId, SavedKey>();
  const shares: SavedShare[] = [];
  const faults: string[] = [];
  for (const { entry: current, sets } of sealed) {
    const states: SavedState[] = [];
    for (const set of sets) {
      const { keyId, epoch, name } = set.entry.key;
      const opened = await openOwnSeal(set, holder, recoveryKey).catch(
        (thrown: unknown) => void faults.push(`key ${name}: ${errorText(thrown)}`),
      );
      if (opened !== undefined)
        shares.push({ keyId, epoch, isPending: false, share: opened.share });
      states.push({ entry: set.entry, share: opened?.share });
    }
    keys.set(current.key.keyId, { current, states });
  }
  const wipe = (): void => {
    for (const { share } of shares) share.signingShare.wipe();
  };
  return { keys, shares, faults, damaged: [], [Symbol.dispose]: wipe };
}
