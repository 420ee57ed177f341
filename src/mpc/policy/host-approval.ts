/**
 * Decides whose operators must approve a request to a key with the policy `approve`.
 *
 * A request through a host's socket or token counts as that host's approval, because only its owner
 * can grant such access. A user's request never does: a login is valid on every host, and the user
 * chooses which one serves it. Pure.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { KeyInfo } from '../types.ts';

export interface RequestSource {
  /** The host that serves the client. */
  readonly requester: PeerId;
  readonly isUser: boolean;
}

const countsAsApproval = ({ requester, isUser }: RequestSource, host: PeerId): boolean =>
  host === requester && !isUser;

/** Whether `host` must ask its operator before it uses its share. */
export const wantsApproval = (key: KeyInfo, source: RequestSource, host: PeerId): boolean =>
  key.policy === 'approve' &&
  !countsAsApproval(source, host) &&
  key.parties.some(({ peerId }) => peerId === host);

/** The holders on which a new request can be approved, and how many of them must approve. */
export function requiredApprovals(
  { parties, threshold }: KeyInfo,
  source: RequestSource,
): { readonly approvers: readonly PeerId[]; readonly needs: number } {
  const approvers = parties.flatMap(({ peerId }) =>
    countsAsApproval(source, peerId) ? [] : peerId,
  );
  return { approvers, needs: threshold - (parties.length - approvers.length) };
}
