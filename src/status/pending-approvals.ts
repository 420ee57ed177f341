/**
 * Lists everything that waits for approval, as this host sees it. `status`, the overview and the
 * metrics all read this list.
 *
 * Requests that users approve are only counted. They are visible only to their requester and
 * approvers, whose clients collect and check them (src/client/approver). A change of the access
 * list never waits on a host, because administrators sign it before they submit it.
 * @module
 */
import type { ReplacementView } from '../mpc/api/replacements.ts';
import type { SessionResponse } from '../mpc/api/responses.ts';
import type { Node } from '../node/node.ts';
import type { PendingChangeView, PendingCounts } from '../schemas/schemas.ts';
import { pendingChangesOf } from './member-views.ts';

export interface PendingApprovals {
  /** The key changes that wait for this host's operator. */
  readonly sessions: readonly SessionResponse[];
  /** The host replacements that wait for this host's operator. */
  readonly replacements: readonly ReplacementView[];
  /** The changes of the members that wait for the owner of any host. */
  readonly memberChanges: readonly PendingChangeView[];
  /** The number of requests on this host that wait for users. */
  readonly userRequests: number;
}

export const pendingApprovalsOf = (node: Node): PendingApprovals => ({
  sessions: node.party.sessions.waiting(),
  replacements: node.party.replacements.waiting(),
  memberChanges: pendingChangesOf(node),
  userRequests: node.pendingRequests.waitingCount,
});

export function countPending(pending: PendingApprovals): PendingCounts {
  const { sessions, replacements, memberChanges, userRequests } = pending;
  const keyChanges = sessions.filter(({ change }) => change !== undefined).length;
  return {
    users: userRequests,
    operator: sessions.length - keyChanges,
    keys: keyChanges,
    replacements: replacements.length,
    members: memberChanges.length,
  };
}
