/**
 * Opens a host's seal in a snapshot, and decides whether to believe it. Anyone can encrypt to a
 * recovery key, so a thief of the identity key can forge a host seal with another recovery list.
 * Receipts expose that, unless the thief also has this host's shares of the snapshot's epochs, or
 * leaves out the real keys. The command therefore always shows the list as well.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER, OWN_KEY_ONLY } from '../../base/hints.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import { readRecoveryList } from '../../mpc/protection/protection.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import type { RecoveryEntry } from '../../mpc/protection/recovery-list.ts';
import { type HolderSeal, hostSealHash, type VerifiedSet } from '../../mpc/redundancy/seal-set.ts';
import { type HostState, openHostState, wipeHostState } from '../host-state.ts';
import { isUsable } from './contents.ts';
import type { SnapshotContents } from './read.ts';

/** The advice for a snapshot that may be forged. A forger can sign under a name of its choice. */
export const distrustSource = ({ manifest: { savedBy }, nameOf }: SnapshotContents): string =>
  `the snapshot is signed by ${nameOf(savedBy)} (${savedBy}); suspect the host from which you copied it, and use a snapshot from another host`;

/** @throws NOT_FOUND, NOT_DECRYPTABLE, BAD_MESSAGE. */
export async function openHostSeal(
  snapshot: SnapshotContents,
  self: PeerId,
  keys: readonly RecoveryKey[],
): Promise<HostState> {
  const { hostSeals, chain, file, nameOf } = snapshot;
  const sealed = hostSeals.get(self);
  if (sealed === undefined || !chain.view.members.has(self)) {
    throw new BzzzError('NOT_FOUND', `host ${nameOf(self)} cannot be restored from ${file}`, {
      why: sealed ? 'it had been removed from the cluster' : 'the snapshot lacks its host seal',
      hint: `use another snapshot than this one from ${nameOf(snapshot.manifest.savedBy)}, or restore other hosts; \`bzzz offline sign\` and \`bzzz offline decrypt\` can still use its shares ${OFF_CLUSTER}`,
    });
  }
  const key = keys.find(({ recipient }) => recipient === sealed.recipient);
  if (key === undefined) {
    throw new BzzzError('NOT_DECRYPTABLE', `host ${nameOf(self)} has another recovery key`, {
      hint: `if you have replaced this host's key, pass both: specify \`-i -\` twice on a terminal, or pipe in \`cat NEW.key OLD.key\`; otherwise use another snapshot; ${OWN_KEY_ONLY}`,
    });
  }
  const state = await openHostState(key, sealed.seal);
  if (state.peerId === self) return state;
  wipeHostState(state);
  throw new BzzzError('BAD_MESSAGE', `the host seal of ${nameOf(self)} has the wrong identity`, {
    why: `${file} was modified`,
    hint: distrustSource(snapshot),
  });
}

/**
 * Returns a reason to doubt a host seal, if there is one. The shares of all sets are restored, so all
 * must name the seal. Otherwise, a forged or stolen link could vouch for it in place of the real one.
 */
export function doubtAbout(
  { hostSeals, keys, nameOf }: SnapshotContents,
  { peerId: self, recoveryList }: HostState,
): string | undefined {
  const sealed = hostSeals.get(self);
  assert(sealed !== undefined, 'the state comes from a host seal');
  const hash = hostSealHash(sealed);
  const ownSeals = (sets: readonly VerifiedSet[]): HolderSeal[] =>
    sets.flatMap(({ seals }) => seals.filter(({ holder }) => holder === self));
  const listed = new Map(readRecoveryList(recoveryList).map((one) => [one.peerId, one.recipient]));
  for (const { entry, sets } of keys.values()) {
    if (entry.retirement !== undefined) continue;
    const { name } = entry.key;
    if (ownSeals(sets).some((own) => !own.hostSeals.includes(hash)))
      return `a receipt for key ${name} names another host seal`;
    const usable = sets.filter(isUsable);
    const isVouched = usable.length > 0 ? ownSeals(usable).length > 0 : sealed.state === 'proven';
    if (!isVouched && persistentHolders(entry.key).includes(self))
      return `the host holds key ${name}, but no receipt vouches for its seal`;
    const other = sets[0]?.seals.find(({ holder, recipient }) => listed.get(holder) !== recipient);
    if (other !== undefined)
      return `${nameOf(other.holder)} sealed key ${name} to an unlisted recovery key`;
  }
  return undefined;
}

/** Returns the recovery key that can issue this host's passes under `list`. */
export function listedKey(
  list: readonly RecoveryEntry[],
  self: PeerId,
  keys: readonly RecoveryKey[],
): RecoveryKey | undefined {
  const own = list.find(({ peerId }) => peerId === self);
  return keys.find((key) => key.recipient === own?.recipient && key.passKey === own.passKey);
}
