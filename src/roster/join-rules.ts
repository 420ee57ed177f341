/**
 * The rules for granting a request to join or leave the cluster, as pure functions. A host joins
 * with an invitation that a voter has issued. One invitation string can contain invitations for
 * several hosts. For a join, the first matching row applies:
 *
 * | the invitation                                     | decision                          |
 * | -------------------------------------------------- | --------------------------------- |
 * | is from a string that admitted this current member | `already`                         |
 * | was issued by a host that is no longer a voter     | INVALID_INVITATION                |
 * | is used, or its string admitted this peer before   | INVITATION_USED                   |
 * | is revoked                                         | INVITATION_REVOKED                |
 * | has expired by this voter's clock                  | INVITATION_EXPIRED                |
 * | is unknown to its issuer (restored from a backup)  | INVALID_INVITATION                |
 * | has an issuer that does not respond                | PEER_UNREACHABLE (retryable)      |
 * | was issued before the cluster was hardened         | INVALID_INVITATION                |
 * | passes all checks                                  | admit, if membership.ts allows it |
 *
 * The first row makes joining idempotent. A host whose response was lost can retry at any time,
 * even after the invitation has expired or its issuer has stopped being a voter. It also covers a
 * delayed request with a ticket that the host tried before the one that admitted it.
 * @module
 */
import type { Epoch } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import type { Chain } from './chain.ts';
import type { Change } from './entry.ts';
import type { TokenStatus } from './invitation-wire.ts';
import type { JoinRequest, LeaveRequest } from './join-wire.ts';
import { seriesOf, ticketId } from './tickets.ts';

export type Decision =
  | { readonly kind: 'already'; readonly epoch: Epoch }
  | { readonly kind: 'change'; readonly change: Change; readonly invitationId?: Uint8Array };

export interface JoinContext {
  /** The deciding voter's wall-clock time in ms. */
  readonly nowMs: number;
  /**
   * The invitation's status according to its issuer, or `silent` if the issuer does not respond.
   */
  readonly tokenStatus: TokenStatus | 'silent';
}

/** Whether any ticket of the request's invitation string has admitted the requesting peer. */
function wasAdmitted({ membership }: Chain, { token, peer }: JoinRequest): boolean {
  const series = seriesOf(toHex(token.id));
  return [...membership.invitations].some(([id, by]) => by === peer && seriesOf(id) === series);
}

/**
 * Returns the id of the first other ticket with which the peer could still join. Only the issuer
 * knows whether the invitation string has that many tickets.
 */
export function nextTicketId(chain: Chain, request: JoinRequest): Uint8Array | undefined {
  if (wasAdmitted(chain, request)) return undefined;
  const { id } = request.token;
  for (let index = 0; index <= 0xff; index++) {
    const other = ticketId(id, index);
    if (index !== id.at(-1) && !chain.membership.invitations.has(toHex(other))) return other;
  }
  return undefined;
}

/** @throws the errors in the table above. */
export function decideJoin(chain: Chain, request: JoinRequest, context: JoinContext): Decision {
  const { members, voters, invitations } = chain.membership;
  const { token, issuer, peer, name } = request;
  const usedBy = invitations.get(toHex(token.id));
  const member = members.get(peer);
  const cameBefore = wasAdmitted(chain, request);
  if (cameBefore && member !== undefined) return { kind: 'already', epoch: member.since };
  if (!voters.includes(issuer)) {
    throw new BzzzError(
      'INVALID_INVITATION',
      'the host that issued the invitation is no longer a voter',
      {
        why: `${issuer} ${members.has(issuer) ? 'has been demoted' : 'is no longer a cluster member'}`,
        hint: 'request a new invitation from a voter (`bzzz roster` on any cluster member lists the voters)',
      },
    );
  }
  if (usedBy !== undefined || cameBefore) {
    throw new BzzzError('INVITATION_USED', 'the invitation has already been used', {
      why: cameBefore
        ? 'this host joined with the invitation and was later removed'
        : `it was used by ${usedBy}`,
    });
  }
  if (context.tokenStatus === 'revoked') {
    throw new BzzzError('INVITATION_REVOKED', 'the invitation was revoked');
  }
  if (context.nowMs > token.expiresAt) {
    const [end, now] = [token.expiresAt, context.nowMs].map((ms) => new Date(ms).toISOString());
    throw new BzzzError('INVITATION_EXPIRED', 'the invitation has expired', {
      why: `it expired at ${end}, and the time on the voter is ${now}`,
    });
  }
  if (context.tokenStatus === 'unknown') {
    throw new BzzzError('INVALID_INVITATION', 'the issuing host has no record of this invitation', {
      why: "the issuing host's data directory may have been restored from an older backup",
      hint: 'request a new invitation from the same inviter',
    });
  }
  if (context.tokenStatus === 'silent') {
    throw new BzzzError(
      'PEER_UNREACHABLE',
      'the host that issued the invitation is not responding',
      {
        why: `${issuer} must confirm that the invitation has not been revoked`,
        hint: 'start the daemon on the issuing host; only if it is lost, request a new invitation from another voter',
      },
    );
  }
  if (chain.membership.hardenedAt !== undefined && !request.hardened) {
    throw new BzzzError(
      'INVALID_INVITATION',
      'the invitation was created before the cluster was hardened',
      {
        hint: 'request a new invitation from the same inviter',
      },
    );
  }
  const { role, noVoter, id: invitationId } = token;
  const change = { kind: 'admit', peer, role, noVoter } as const;
  return {
    kind: 'change',
    change: name === undefined ? change : { ...change, name },
    invitationId,
  };
}

/**
 * Decides a request to leave.
 * @throws NOT_A_MEMBER; CONFLICT if the peer has left and rejoined since it made the request.
 */
export function decideLeave(chain: Chain, request: LeaveRequest): Decision {
  const { peer, since } = request;
  const member = chain.membership.members.get(peer);
  const removedIn = chain.membership.removed.get(peer);
  if (member === undefined && removedIn !== undefined) return { kind: 'already', epoch: removedIn };
  if (member === undefined)
    throw new BzzzError('NOT_A_MEMBER', `${peer} is not a member of the cluster`);
  if (member.since !== since) {
    throw new BzzzError(
      'CONFLICT',
      'the leave request was created before the host rejoined the cluster',
      {
        why: `the request refers to roster epoch ${since}, but the host last joined in epoch ${member.since}`,
        hint: 'to leave the cluster, run `bzzz leave` again',
      },
    );
  }
  return { kind: 'change', change: { kind: 'remove', peer, reason: 'left' } };
}
