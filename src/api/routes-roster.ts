/**
 * Routes about the roster: members, voters and invitations.
 * @module
 */
import { z } from 'zod';
import { BzzzError } from '../base/errors.ts';
import { peerOf } from '../net/members/reference.ts';
import * as s from '../node/schemas/schemas.ts';
import type { Call, Route } from './route.ts';
import { route } from './route.ts';

type RecoverCall = Call<unknown, z.output<typeof s.recoverRequest>>;

/** @throws BAD_REQUEST if the confirmation is not the cluster's name, or a voter is named twice. */
async function recover({ services, body }: RecoverCall): Promise<s.RecoveryDocument> {
  const { cluster } = services.roster();
  if (body.confirm !== cluster) {
    throw new BzzzError('BAD_REQUEST', `body confirm: ${body.confirm} is not this cluster's name`, {
      hint: `confirm with the name of the cluster: ${cluster}`,
    });
  }
  const voters = body.voters.map((who) => peerOf(services, who));
  const twice = voters.findIndex((peer, i) => voters.indexOf(peer) < i);
  if (twice >= 0) {
    throw new BzzzError('BAD_REQUEST', `body voters: ${body.voters[twice]} is named twice`);
  }
  return services.recoverRoster(voters);
}

export const rosterRoutes: readonly Route[] = [
  route('GET /v1/roster', {
    scope: 'read',
    doc: 'All members of the cluster',
    response: s.roster,
    handle: ({ services }) => services.roster(),
  }),
  route('POST /v1/roster/promote', {
    scope: 'operate',
    act: 'roster.promote',
    doc: 'Makes a member a voter',
    body: s.memberRequest,
    response: s.changed,
    handle: ({ services, body }) => services.promoteMember(peerOf(services, body.peer)),
  }),
  route('POST /v1/roster/demote', {
    scope: 'operate',
    act: 'roster.demote',
    doc: 'Makes a voter an ordinary member',
    body: s.memberRequest,
    response: s.changed,
    handle: ({ services, body }) => services.demoteMember(peerOf(services, body.peer)),
  }),
  route('POST /v1/roster/remove', {
    scope: 'owner',
    act: 'roster.remove',
    doc: 'Removes a member from the roster; names the keys whose shares it still holds',
    body: s.memberRequest,
    response: s.removed,
    handle: ({ services, body }) => services.removeMember(peerOf(services, body.peer)),
  }),
  route('POST /v1/roster/recover', {
    scope: 'owner',
    act: 'roster.recover',
    doc: 'Consents, on this host, to new voters after a majority of the voters was lost for good',
    body: s.recoverRequest,
    response: s.recovery,
    handle: recover,
  }),
  route('POST /v1/leave', {
    scope: 'owner',
    act: 'roster.leave',
    doc: 'Removes this node from the roster',
    response: s.changed,
    handle: ({ services }) => services.leave(),
  }),
  route('POST /v1/invitations', {
    scope: 'operate',
    act: 'invitation.make',
    doc: 'Makes an invitation: one string that admits one host, or as many as it is told',
    body: s.inviteRequest,
    response: s.invited,
    status: 201,
    handle: ({ services, body }) => services.invite(body),
  }),
  route('GET /v1/invitations', {
    scope: 'operate',
    doc: 'Invitations that this node issued; without their secrets',
    response: z.array(s.invitation),
    handle: ({ services }) => services.invitations(),
  }),
  route('DELETE /v1/invitations/:id', {
    scope: 'operate',
    act: 'invitation.revoke',
    doc: 'Revokes an invitation, by its id or a unique prefix, and all that are left of its string',
    response: s.revoked,
    handle: async ({ services, params }) => {
      const id = params.id ?? '';
      await services.revokeInvitation(id);
      return { revoked: id };
    },
  }),
];
