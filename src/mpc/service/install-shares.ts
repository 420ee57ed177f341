/**
 * Takes the shares that `recovery unlock` has opened from this host's seals.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { keyIdIn, openEvidence } from '../certificate/history.ts';
import type { KeyServices } from '../changes/services.ts';
import type { SuppliedShare } from '../keys/supplied-share.ts';
import type { KeyInfo } from '../types.ts';

/**
 * - `repaired`: this host has its share of the current link again.
 * - `supplied`: a share of another link is available to `key recover`.
 * - `intact`: nothing was needed.
 */
export type Installed = 'intact' | 'repaired' | 'supplied';

/**
 * @param opened shares of one key.
 * @param supply verifies shares of other links, and keeps them for a recovery.
 * @throws NOT_FOUND, REFUSED_BY_POLICY, BAD_MESSAGE, DISK_FAILED; the errors of `supply`.
 */
export async function installShares(
  opened: readonly SuppliedShare[],
  {
    deps: { keyring, stops, suites, protection, log },
    self,
    clusterId,
    shares,
    redundancy,
  }: KeyServices,
  supply: (key: KeyInfo, others: readonly SuppliedShare[]) => void,
): Promise<Installed> {
  if (opened[0] === undefined) return 'intact';
  const keyId = keyIdIn(openEvidence(opened[0].certificate, { clusterId, suites }));
  const { key, retirement } = keyring.get(keyId);
  // Never undo `key retire --wipe`.
  if (retirement !== undefined || stops.reason(keyId) === 'retired') return 'intact';
  const own = redundancy.sealSets.store.current(key).find(({ holder }) => holder === self);
  if (own?.needsRefresh === false && !protection.isProtected(key)) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `the recovery list lacks a holder of key ${key.name}`,
      {
        why: 'the share was sealed while the key was protected, and this host would not protect it',
        hint: `list all holders with \`bzzz recovery set FILE\` (a lost one can have a new recovery key), check \`bzzz key show ${key.name}\`, and unlock again`,
      },
    );
  }
  const others: SuppliedShare[] = [];
  let isRepaired = false;
  for (const one of opened) {
    const link = openEvidence(one.certificate, { clusterId, suites }).links.at(-1);
    const outcome = link && (await shares.install(keyId, link.hash, one.share));
    if (outcome === undefined) others.push(one);
    isRepaired ||= outcome === 'repaired';
  }
  if (others.length > 0) supply(key, others);
  if (!isRepaired) return others.length > 0 ? 'supplied' : 'intact';
  log.info({ keyId, name: key.name }, 'key share repaired from its seal');
  return 'repaired';
}
