/**
 * Operations on sessions (runs of a threshold protocol) and on enrollments. If peer discovery
 * fails, a key generation waits for participants to join with a token. That is an enrollment, which
 * the API calls a `gathering`.
 * @module
 */

import { z } from 'zod';
import { checkScope } from '../../auth/scope.ts';
import { flagParam } from '../../base/api-input.ts';
import { text } from '../../base/api-schemas.ts';
import type { KeyId, RequestId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { toHex } from '../../base/bytes.ts';
import { field } from '../../base/codec.ts';
import { denyRequest } from '../../mpc/api/requests.ts';
import * as s from '../../mpc/api/responses.ts';
import { MAX_TOKEN_LENGTH } from '../../mpc/protocols/dkg/enrollment-token.ts';
import { reasonSchema } from '../../mpc/sessions/approver.ts';
import type { Node } from '../../node/node.ts';
import { memberParty } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { loginRequired } from './approvals.ts';

/**
 * Returns the id of the session to approve or deny. If the session proposes a key change, such as
 * new share holders, only the daemon's owner may decide. Approving a change is as powerful as
 * making it.
 * @throws UNAUTHORISED, NOT_FOUND, CONFLICT.
 */
function authorizeDecision(node: Node, { params: { id = '' }, grant }: Call): string {
  if (node.pendingRequests.isWaiting(id)) throw loginRequired();
  if (grant === 'owner') return id;
  const { sessionId, change } = node.party.sessions.get(id);
  if (change !== undefined) checkScope('owner', grant, 'approving or denying a key change');
  return sessionId;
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

const getSessionMessage = operation({
  summary: 'Get the message of a signing request, if this host still has it',
  scope: 'approve',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  auditRead: 'session.message',
  response: s.content,
  run: ({ node }, { params }) => {
    const { message, shown } = node.party.sessions.content(params.id ?? '');
    return { message: toHex(message), shown: shown === undefined ? null : toHex(shown) };
  },
});

const reviewSession = operation({
  summary: 'Get the decoded fields of a message that is waiting to be signed',
  // The scope `read` is not enough, because the details contain the message itself.
  scope: 'approve',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  auditRead: 'session.review',
  response: s.review,
  run: ({ node }, { params }) => node.party.sessions.review(params.id ?? ''),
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
  run: ({ node }, { params, caller }) => node.party.sessions.cancel(params.id ?? '', caller),
});

const approveSession = operation({
  summary: 'Approve a signing request or key change on behalf of this host',
  scope: 'approve',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'session.approve',
  // These are query parameters because released clients send this request without a body.
  query: z.strictObject({
    reason: reasonSchema.optional().meta({ description: 'Reason to show to the requester' }),
    distinct: flagParam.meta({
      description: 'Refuse if another host has an approval from a token with the same name',
    }),
  }),
  response: s.session,
  run: ({ node }, call) => {
    const { reason = '', distinct: isDistinct } = call.query;
    const approval = { by: call.caller, reason, isDistinct };
    return node.party.sessions.approve(authorizeDecision(node, call), approval);
  },
});

const requestIdentity = z
  .strictObject({
    keyId: field.hash<KeyId>(),
    requestId: field.hash<RequestId>(),
    requester: field.peerId,
    askId: z
      .string()
      .regex(/^[0-9a-f]{1,32}$/)
      .optional(),
  })
  .meta({
    description:
      'These fields of the session, from another host. If the request is not pending here, the denial is stored for its arrival, and the response is 404 with `details.recorded`.',
  });

const denySession = operation({
  summary: 'Deny a signing request or key change and send the reason to the requester',
  scope: 'approve',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'session.deny',
  whileStalled: true,
  body: denyRequest.extend({ request: requestIdentity.optional() }),
  response: s.session,
  run: ({ node }, call) => {
    const { reason, request } = call.body;
    // A request identity never denotes a key change.
    const id = request === undefined ? authorizeDecision(node, call) : (call.params.id ?? '');
    return node.party.sessions.deny(id, reason, call.caller, request);
  },
});

export const sessionRoutes = {
  // This must come before `:id`, which matches it too.
  'GET /v1/sessions/gatherings': { operation: listEnrollments },
  'POST /v1/sessions/join': { operation: joinEnrollment },
  'GET /v1/sessions': { operation: listSessions },
  'GET /v1/sessions/:id': { operation: getSession },
  'GET /v1/sessions/:id/message': { operation: getSessionMessage },
  'GET /v1/sessions/:id/review': { operation: reviewSession },
  'POST /v1/sessions/:id/cancel': { operation: cancelSession },
  'POST /v1/sessions/:id/approve': { operation: approveSession },
  'POST /v1/sessions/:id/deny': { operation: denySession },
} satisfies RouteTable;
