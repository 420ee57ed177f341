/**
 * Operations on sessions (runs of a threshold protocol) and on enrollments. If peer discovery
 * fails, a key generation waits for participants to join with a token. That is an enrollment, which
 * the API calls a `gathering`.
 * @module
 */

import { z } from 'zod';
import { text } from '../../base/api-schemas.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { denyRequest } from '../../mpc/api/requests.ts';
import * as s from '../../mpc/api/responses.ts';
import { MAX_TOKEN_LENGTH } from '../../mpc/protocols/dkg/enrollment-token.ts';
import { reasonSchema } from '../../mpc/sessions/approver.ts';
import type { Node } from '../../node/node.ts';
import { memberParty } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { loginRequired } from './approvals.ts';

/** Returns the id of the key change to approve or deny. @throws UNAUTHORISED. */
function changeId(node: Node, { params: { id = '' } }: Call): string {
  if (node.pendingRequests.isWaiting(id)) throw loginRequired();
  return id;
}

const listEnrollments = operation({
  summary: 'List key generations that are waiting for holders to enroll because discovery failed',
  scope: 'operate',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.enrollment),
  run: ({ node }) => node.party.enrollments(),
});

const joinEnrollment = operation({
  summary: 'Enroll in a key generation on another host, using the token that it printed',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'session.join',
  body: z.strictObject({ token: text(2 * MAX_TOKEN_LENGTH) }),
  response: s.joined,
  run: ({ node }, { body, signal }) => memberParty(node).enroll(body.token, signal),
});

const listSessions = operation({
  summary: 'List current and past sessions on this host',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.session),
  run: ({ node }) => node.party.sessions.list(),
});

const getSession = operation({
  summary: 'Get a session by ID or unique prefix (key sessions are also looked up on other hosts)',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: s.session,
  run: ({ node }, { params: { id = '' } }) => {
    if (node.pendingRequests.isWaiting(id)) throw loginRequired();
    return node.party.sessions.inspect(id);
  },
});

const cancelSession = operation({
  summary: 'Cancel a session that this host proposed, or a stuck key creation',
  scope: 'operate',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'session.cancel',
  whileStalled: true,
  response: s.session,
  run: ({ node }, { params }) => node.party.sessions.cancel(params.id ?? ''),
});

const approveSession = operation({
  summary: 'Approve a key change on behalf of this host',
  // Approving a change is as powerful as making it.
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'session.approve',
  query: z.strictObject({
    reason: reasonSchema.optional().meta({ description: 'Reason to show to the requester' }),
  }),
  response: s.session,
  run: ({ node }, call) => {
    const approver = { by: call.caller, reason: call.query.reason ?? '' };
    return node.party.sessions.approve(changeId(node, call), approver);
  },
});

const denySession = operation({
  summary: 'Deny a key change and send the reason to the requester',
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'session.deny',
  whileStalled: true,
  body: denyRequest,
  response: s.session,
  run: ({ node }, call) =>
    node.party.sessions.deny(changeId(node, call), call.body.reason, call.caller),
});

export const sessionRoutes = {
  // This must come before `:id`, which matches it too.
  'GET /v1/sessions/gatherings': { operation: listEnrollments },
  'POST /v1/sessions/join': { operation: joinEnrollment },
  'GET /v1/sessions': { operation: listSessions },
  'GET /v1/sessions/:id': { operation: getSession },
  'POST /v1/sessions/:id/cancel': { operation: cancelSession },
  'POST /v1/sessions/:id/approve': { operation: approveSession },
  'POST /v1/sessions/:id/deny': { operation: denySession },
} satisfies RouteTable;
