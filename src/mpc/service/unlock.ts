/**
 * The daemon's part of `recovery unlock`: chooses the keys whose seals may be needed, collects those
 * seals, and takes the shares that the command line has opened.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { keyIdIn, openEvidence } from '../certificate/history.ts';
import type { KeyServices } from '../changes/services.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { SuppliedShare } from '../keys/supplied-share.ts';
import type { SealSet } from '../redundancy/seal-set.ts';
import type { KeyInfo } from '../types.ts';
import { assess } from './key-health.ts';

const isUnusable = (entry: KeyEntry, services: KeyServices): boolean =>
  assess(entry, services).state === 'unusable';

/** Returns the keys for which this host may need a sealed share, according to the latest receipts. */
export function keysToUnlock(services: KeyServices): readonly KeyInfo[] {
  const { deps, redundancy, self } = services;
  return deps.keyring.list().flatMap((entry) => {
    const { key, retirement } = entry;
    if (retirement !== undefined || deps.stops.reason(key.keyId) === 'retired') return [];
    const { holders, isSettled } = redundancy.of(key.keyId);
    const own = holders.find(({ peerId }) => peerId === self);
    // A recovery may need the seal of an earlier link: until every holder has confirmed the current
    // one, and again if too many of them fail.
    const isIntact = isSettled && (own === undefined || own.share === 'verified');
    return isIntact && !isUnusable(entry, services) ? [] : key;
  });
}

/** @throws NOT_FOUND; CONFLICT if the name is ambiguous; DISK_FAILED; the signal's reason. */
export function collectSeals(
  nameOrId: string,
  services: KeyServices,
  signal?: AbortSignal,
): Promise<readonly SealSet[]> {
  const entry = services.deps.keyring.get(nameOrId);
  return services.redundancy.sealSets.collectSets(
    entry.key.keyId,
    isUnusable(entry, services),
    signal,
  );
}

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
