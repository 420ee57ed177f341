/**
 * Compares a snapshot with the hosts that a login trusts, for `snapshot verify --match-login`. Pure.
 *
 * Anyone can encrypt to a recovery key, so the host that saves a snapshot can invent a whole cluster
 * that the owners' keys open. Nothing in the file exposes that. The login was confirmed by two hosts
 * before the failure, and a forger cannot seal the identity that belongs to one of its peer IDs.
 * @module
 */
import type { Link } from '../../access/link.ts';
import type { SnapshotContents } from '../../backup/snapshot/read.ts';
import { isPlaceholder } from '../../client/known-hosts.ts';

type Compared = Pick<SnapshotContents, 'chain' | 'hostSeals' | 'nameOf'>;

/** Returns the first sign that a snapshot is not of the link's cluster, as it is now. */
export function differenceFromLink(
  { chain: { view }, hostSeals, nameOf }: Compared,
  { clusterId, hardened, hosts }: Link,
): string | undefined {
  if (view.clusterId !== clusterId)
    return `its cluster ID is ${view.clusterId}, but yours is ${clusterId}`;
  if (hardened && view.hardenedAt === undefined) return 'its cluster is not hardened';
  for (const member of view.members.values()) {
    const named = `${nameOf(member.peerId)} (${member.peerId})`;
    const known = hosts.find((host) => host.peerId === member.peerId && !isPlaceholder(host));
    // Such members neither endorse changes nor can be restored.
    if (!known && member.role !== 'persistent' && !hostSeals.has(member.peerId)) continue;
    if (known === undefined) return `your login does not know its member ${named}`;
    // Only a hardened link has the roster's names. It has the peer ID in place of a duplicate.
    if (hardened && known.name !== member.name && known.name !== known.peerId)
      return `your login knows its member ${named} as ${known.name}`;
  }
  // The forger could give an omitted host's recovery key to its own identity.
  const omitted = hosts.find((host) => !isPlaceholder(host) && !view.members.has(host.peerId));
  return omitted && `it lacks your host ${omitted.name} (${omitted.peerId})`;
}
