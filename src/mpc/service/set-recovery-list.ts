/**
 * Replaces the recovery list. A holder without its share may have learned a key from a replayed link,
 * so if the list makes that key protected, the other holders must confirm it first.
 * @module
 */
import { persistentHolders } from '../certificate/consents.ts';
import type { KeyServices } from '../changes/services.ts';
import { covers } from '../protection/protection.ts';
import type { RecoveryEntry } from '../protection/recovery-list.ts';
import type { KeyInfo } from '../types.ts';

/**
 * @param entries must have passed `checkRecoveryList`.
 * @throws DISK_FAILED.
 */
export async function setRecoveryList(
  entries: readonly RecoveryEntry[],
  { deps: { keyring, protection }, self, shares }: KeyServices,
): Promise<void> {
  const keys = (): readonly KeyInfo[] => keyring.list().map(({ key }) => key);
  const listed = new Set(entries.map(({ peerId }) => peerId));
  const already = new Set(keys().flatMap((key) => (protection.isProtected(key) ? key.keyId : [])));
  const markKeys = async (): Promise<void> => {
    for (const { key, retirement } of keyring.list()) {
      const { keyId } = key;
      if (already.has(keyId) || !covers(listed, key)) continue;
      if (retirement !== undefined || !persistentHolders(key).includes(self)) continue;
      if (shares.status(keyId) === 'active') continue;
      using secret = (await shares.openAny(key))?.signingShare;
      if (secret === undefined) await keyring.requireConfirmation(keyId);
    }
  };
  // The first pass survives a crash. The second covers what peers sent or confirmed in between.
  await markKeys();
  await protection.setList(entries, keys());
  await markKeys();
}
