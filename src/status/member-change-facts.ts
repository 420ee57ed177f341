/**
 * Collects the input of overview/member-changes.ts from a running node.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Node } from '../node/node.ts';
import { peerOf } from '../roster/endorsement-rules.ts';
import { replacementOf } from './member-views.ts';
import type { MemberChanges, Viewer } from './overview/member-changes.ts';
import type { Progress } from './step-facts.ts';

export async function memberChangeFacts(
  node: Node,
  { covered, facts }: Progress,
  viewer: Viewer,
): Promise<MemberChanges> {
  const { roster, network, endorsements, accessChanges } = node;
  const changes = endorsements.pending().map(async (pending) => {
    const { change, origin } = pending;
    const isOwnInvitation = origin?.kind === 'invitation' && origin.host === roster.self;
    return {
      ...pending,
      replacement: replacementOf(node, change),
      isStep: covered.some((one) => one.change === change.kind && one.peerId === peerOf(change)),
      inviter: isOwnInvitation ? await accessChanges.inviterOf(origin.id) : undefined,
    };
  });
  return {
    self: roster.self,
    viewer,
    members: new Set(roster.view.members.keys()),
    hasRecoveryList: facts?.hasRecoveryList === true,
    nameOf: (peer) => network.names.reference(peer as PeerId),
    changes: await Promise.all(changes),
  };
}
