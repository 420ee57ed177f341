/**
 * Compares what two snapshots of a cluster can restore. A newer snapshot is not always the better
 * one: after two of three hosts were restored, it needs both of their recovery keys, whereas the
 * earlier one needs any two of three. Pure.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import type { RosterView } from '../../roster/types.ts';
import { type CheckedHostSeal, hostName, type SnapshotKey, someOf, usableSet } from './contents.ts';

interface Quorum {
  readonly name: string;
  readonly threshold: number;
  /** The number of holders that can be restored with their shares. */
  readonly holders: number;
}

export interface Restorable {
  /** The keys in use that have a threshold of seals. */
  readonly keys: ReadonlyMap<KeyId, Quorum>;
  readonly retired: ReadonlySet<KeyId>;
  /** The names of the hosts whose identities it has, including removed hosts. */
  readonly hosts: ReadonlyMap<PeerId, string>;
}

export const NOTHING_RESTORABLE: Restorable = {
  keys: new Map(),
  retired: new Set(),
  hosts: new Map(),
};

/**
 * @param hosts the name of each host that has a host seal.
 * @param isEligible whether the snapshot's roster lets a host be restored as a holder.
 */
export function restorableOf(
  keys: Iterable<SnapshotKey>,
  hosts: ReadonlyMap<PeerId, string>,
  isEligible: (host: PeerId) => boolean = () => true,
): Restorable {
  const found = { keys: new Map<KeyId, Quorum>(), retired: new Set<KeyId>(), hosts };
  for (const saved of keys) {
    const { keyId, name } = saved.entry.key;
    const set = usableSet(saved);
    if (saved.entry.retirement !== undefined) found.retired.add(keyId);
    else if (set !== undefined) {
      const holders = set.seals.filter(({ holder }) => hosts.has(holder) && isEligible(holder));
      found.keys.set(keyId, { name, threshold: set.entry.key.threshold, holders: holders.length });
    }
  }
  return found;
}

/** Like {@link restorableOf}, given a snapshot's roster and host seals. */
export const restorableWith = (
  view: RosterView,
  keys: Iterable<SnapshotKey>,
  hostSeals: ReadonlyMap<PeerId, CheckedHostSeal>,
): Restorable =>
  restorableOf(
    keys,
    new Map([...hostSeals.keys()].map((host) => [host, hostName(view, host)])),
    (host) =>
      view.members.get(host)?.role === 'persistent' && hostSeals.get(host)?.state !== 'disputed',
  );

/**
 * Describes what only the earlier snapshot can restore: a key, a key after the loss of more recovery
 * keys, or a host's identity. Retiring a key or moving it to as many other holders loses nothing.
 * @returns one clause about the earlier snapshot per finding. If there is none, it can be deleted.
 */
export function lostByReplacing(earlier: Restorable, later: Restorable): string[] {
  const spare = ({ holders, threshold }: Quorum): number => holders - threshold;
  const text = ({ holders, threshold }: Quorum): string => `${threshold} of ${holders}`;
  const losses = [...earlier.keys].flatMap(([keyId, before]) => {
    const after = later.keys.get(keyId);
    if (later.retired.has(keyId) || (after && spare(after) >= spare(before))) return [];
    const how = after
      ? ` with any ${text(before)} recovery keys, and the new one needs ${text(after)}`
      : ', and the new one cannot';
    return { name: before.name, how };
  });
  const ofKeys = [...Map.groupBy(losses, ({ how }) => how)].map(([how, keys]) => {
    const names = keys.map(({ name }) => name).sort();
    return `it restores ${names.length === 1 ? 'key' : 'keys'} ${someOf(names)}${how}`;
  });
  const hosts = [...earlier.hosts].flatMap(([host, name]) => (later.hosts.has(host) ? [] : name));
  if (hosts.length === 0) return ofKeys;
  return [...ofKeys, `it has the host seal of ${someOf(hosts.sort())}, which the new one lacks`];
}
