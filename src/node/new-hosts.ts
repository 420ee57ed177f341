/**
 * The part of a host replacement that concerns the new host itself: its admission to a hardened
 * cluster, and its line of the recovery list. Only a host's owner can approve these additions.
 *
 * The line comes from the new host, in its signed join request or over its connection. The owner
 * reviews it and sends it back, so the list gets exactly the line that was shown.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Addition } from '../mpc/api/replacements.ts';
import type { HostPair } from '../mpc/replacement/plan.ts';
import type { Node } from './node.ts';

/** Until a host is admitted, it can correct a line that an earlier approval has added. */
const mayList = ({ party, roster }: Node, peer: PeerId): boolean =>
  party.protection.recipientOf(peer) === undefined || roster.view.statusOf(peer) === 'stranger';

/** Returns what the owner's approval would add on this host. */
export function additionsOf(node: Node, hosts: readonly HostPair[]): Addition[] {
  const { protection, replacements } = node.party;
  return hosts.flatMap(({ new: peerId }) => {
    const applicant = node.endorsements.applicants().find((one) => one.peerId === peerId);
    const admit =
      applicant !== undefined && !node.endorsements.isApproved({ kind: 'admit', peer: peerId });
    const claimed = applicant?.recovery ?? replacements.recoveryKeyOf(peerId);
    const isNew =
      protection.list.length > 0 && protection.recipientOf(peerId) !== claimed?.recipient;
    const key = isNew && mayList(node, peerId) ? claimed : undefined;
    if (!admit && key === undefined) return [];
    const name = applicant?.name;
    return {
      peerId,
      ...(name !== undefined && { name }),
      admit,
      ...(key && { recoveryKey: { recipient: key.recipient, passKey: key.passKey } }),
    };
  });
}

/** The caller must be the host's owner. @throws BAD_REQUEST, CONFLICT, DISK_FAILED. */
export async function applyAdditions(
  node: Node,
  hosts: readonly HostPair[],
  additions: readonly Addition[],
): Promise<void> {
  const reviewed = additions.map((addition) => {
    const peerId = hosts.find((pair) => pair.new === addition.peerId)?.new;
    if (peerId !== undefined) return { ...addition, peerId };
    throw new BzzzError('BAD_REQUEST', `${addition.peerId} is not a new host of this replacement`);
  });
  await node.initialSetup.addRecoveryKeys(
    reviewed.flatMap(({ peerId, recoveryKey }) =>
      recoveryKey && mayList(node, peerId) ? { peerId, ...recoveryKey } : [],
    ),
  );
  for (const { peerId: peer, admit } of reviewed) {
    if (admit && !node.roster.view.members.has(peer))
      await node.endorsements.approve({ kind: 'admit', peer });
  }
}
