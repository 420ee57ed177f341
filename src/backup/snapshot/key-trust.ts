/**
 * Decides which state of a key a host gets from a snapshot. The saving host can write any
 * configuration beside a genuine certificate, so a configuration counts only if signed changes lead
 * to it from the key generation, which the key ID covers, or from those that receipts name. Pure.
 * @module
 */
import { keyIdIn } from '../../access/permissions.ts';
import type { AccessList } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import {
  configHash,
  type HistoryDeps,
  hasPassed,
  initialHistory,
  leadsTo,
} from '../../mpc/certificate/history.ts';
import { lineage } from '../../mpc/certificate/recovery.ts';
import { hasTwoHosts } from '../../mpc/keys/key-admission.ts';
import type { KeyEntry } from '../../mpc/keys/key-entry.ts';
import type { VerifiedSet } from '../../mpc/redundancy/seal-set.ts';
import type { RosterView } from '../../roster/types.ts';
import type { SnapshotKey } from './contents.ts';

/** Whether share proofs vouch for a set's rules. Identity keys can forge the rest of a snapshot. */
export const isProven = ({ entry, confirmedBy }: VerifiedSet): boolean =>
  confirmedBy.length >= entry.key.threshold;

/** A malformed history proves nothing, and must not block the other keys. */
function verifies(check: () => boolean): boolean {
  try {
    return check();
  } catch (thrown) {
    if (thrown instanceof BzzzError) return false;
    throw thrown;
  }
}

/** Whether a threshold of holders agreed to the saved configuration at some time. */
export function hasSignedRules({ entry, sets }: SnapshotKey, deps: HistoryDeps): boolean {
  if (sets.some((set) => isProven(set) && set.entry.configHash === entry.configHash)) return true;
  const { state } = entry;
  return verifies(() => {
    if (leadsTo(initialHistory(state), state, deps)) return true;
    // A history may have a reshare without a signed change. Only receipts can anchor such a key.
    // During a change, they name different configurations.
    const past = lineage(state);
    const isAnchor = (hash: string): boolean =>
      past.some((earlier) => configHash(earlier) === hash && leadsTo(earlier, state, deps));
    return sets.some(
      (set) => set.seals.filter(({ config }) => isAnchor(config)).length >= set.entry.key.threshold,
    );
  });
}

/** Whether a threshold of holders retired the key. A retirement may have only one signer. */
export const hasSignedRetirement = (saved: SnapshotKey, deps: HistoryDeps): boolean =>
  saved.entry.state.retired !== undefined && hasSignedRules(saved, deps);

const firstAndCurrentHolders = ({ state, key }: KeyEntry): readonly PeerId[] =>
  [...initialHistory(state).config.parties, ...key.parties].map(({ peerId }) => peerId);

/** Whether a first or current holder was never a member. A forger can sign for invented holders. */
export const hasUnknownHolder = (entry: KeyEntry, view: RosterView): boolean =>
  firstAndCurrentHolders(entry).some((peer) => view.statusOf(peer) === 'stranger');

/**
 * Whether the saving host could have forged an owned key with a delegate or a removed host. The access
 * list does not have the IDs of owned keys, so the forgery would take the name.
 */
export const hasUnprovenOwner = (entry: KeyEntry, view: RosterView): boolean =>
  entry.key.owner !== undefined && !hasTwoHosts(firstAndCurrentHolders(entry), view);

/** Returns the names for which only the saving host's unsigned metadata chooses among `keys`. */
export function ambiguousNames(
  keys: readonly SnapshotKey[],
  list: AccessList | undefined,
): string[] {
  return [...Map.groupBy(keys, ({ entry }) => entry.key.name)].flatMap(([name, group]) => {
    if (group.length === 1) return [];
    const listed = list && keyIdIn(list, name);
    return group.some(({ entry }) => entry.key.keyId === listed) ? [] : [name];
  });
}

/**
 * Returns the state to restore, and whether its rules still need the owner's review. A host that
 * rejoins stays at the proven state, and learns the rest from the other holders.
 */
export function chooseState(
  saved: SnapshotKey,
  self: PeerId,
  isRejoining: boolean,
  deps: HistoryDeps,
): { entry: KeyEntry; needsReview: boolean } {
  const proven = saved.entry.retirement ? undefined : saved.sets.find(isProven)?.entry;
  const entry =
    proven && (isRejoining || !verifies(() => leadsTo(proven.state, saved.entry.state, deps)))
      ? proven
      : saved.entry;
  // A history without its last changes is validly signed too, but this host's receipt then names a
  // later configuration. A forger can withhold that receipt until `recovery unlock` asks for it.
  const own = saved.sets.flatMap(({ seals }) => seals.filter(({ holder }) => holder === self));
  const isWithheld =
    own.length === 0 && !entry.retirement && persistentHolders(entry.key).includes(self);
  const isCurrent = verifies(() =>
    own.every(({ config }) => config === entry.configHash || hasPassed(entry.state, config)),
  );
  const isVouched = proven !== undefined || (!isWithheld && hasSignedRules(saved, deps));
  return { entry, needsReview: !isVouched || !isCurrent };
}
