/**
 * Routes about the audit log and the security score.
 * @module
 */
import { z } from 'zod';
import {
  auditArchived,
  auditArchivedRequest,
  auditPage,
  auditPart,
  auditPartRequest,
  auditQuery,
  auditVerified,
} from '../audit/schemas.ts';
import { scoreResponse } from '../audit/score.ts';
import { matchesMember, resolveMember } from '../net/members/reference.ts';
import type { NodeServices } from '../node/schemas/services.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

/** A member by any of its names. Others may be in the log too, by their peer id. */
function peerCalled(services: NodeServices, name: string | undefined): string | undefined {
  if (name === undefined) return undefined;
  const { members } = services.roster();
  return matchesMember(members, name) ? resolveMember(members, name) : name;
}

export const auditRoutes: readonly Route[] = [
  route('GET /v1/audit', {
    scope: 'operate',
    doc: 'Lines of the audit log, oldest first: the newest ones, or those after a line',
    query: auditQuery,
    response: auditPage,
    handle: ({ services, query }) =>
      services.audit.page({
        ...query,
        peer: peerCalled(services, query.peer),
        actor: peerCalled(services, query.actor),
      }),
  }),
  route('GET /v1/audit/verify', {
    scope: 'operate',
    doc: 'Checks the audit log against its seals, and those that other members remember',
    query: z.strictObject({ since: z.iso.datetime().optional() }),
    response: auditVerified,
    handle: ({ services, query: { since } }) =>
      services.audit.verify(since === undefined ? undefined : Date.parse(since)),
  }),
  route('GET /v1/audit/score', {
    scope: 'operate',
    doc: 'A security score from 0 to 100, and what would raise it',
    response: scoreResponse,
    handle: ({ services }) => services.audit.score(),
  }),
  route('GET /v1/audit/part', {
    scope: 'owner',
    doc: 'The lines that are older than a time, sealed for an archive; nothing is deleted',
    query: auditPartRequest,
    response: auditPart,
    handle: ({ services, query }) => services.audit.part(Date.parse(query.before)),
  }),
  route('POST /v1/audit/archived', {
    scope: 'owner',
    act: 'audit.archive',
    doc: 'Deletes the lines up to one; they are in an archive that can be verified',
    body: auditArchivedRequest,
    response: auditArchived,
    handle: async ({ services, body }) => ({ rows: await services.audit.archived(body) }),
  }),
];
