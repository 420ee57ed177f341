/**
 * Operations on requests that wait for approval by users, and the `evidence` field of the requests
 * themselves. Approvals on behalf of a host are in sessions.ts.
 * @module
 */

import { z } from 'zod';
import { ACCESS_LIMITS } from '../../access/types.ts';
import { loginOf } from '../../auth/scope.ts';
import { decodeField } from '../../base/api-input.ts';
import { sendAlone, sendToWait } from '../../base/batches.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { LOGIN_COMMAND } from '../../base/hints.ts';
import { pendingContent, pendingRequest } from '../../mpc/api/approval-schemas.ts';
import { denyRequest } from '../../mpc/api/requests.ts';
import type { DecisionView } from '../../mpc/api/responses.ts';
import type { Evidence } from '../../mpc/policy/guard.ts';
import { takesLists } from '../../mpc/protocols/sign/plan-signature.ts';
import type { GuardedCall } from '../../mpc/runtime/users.ts';
import type { Node } from '../../node/node.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';

const statement = z.string().max((ACCESS_LIMITS.evidenceBytes / 3) * 4);

export const evidenceField = statement.optional().meta({
  description:
    "The user's signed request, which a guarded key requires. In base64, or base64url in a query.",
});

/**
 * Signs or decrypts with a request's evidence, and adds the approving users to the result.
 * @throws BAD_REQUEST if the evidence is not base64; the errors of `use`.
 */
export async function useEvidence<Result extends object | undefined>(
  node: Node,
  { noWait }: Pick<Call, 'noWait'>,
  text: string | undefined,
  use: (input: GuardedCall) => Promise<Result>,
): Promise<Result> {
  if (text === undefined) return use({});
  const request = decodeField('evidence', text.replaceAll('-', '+').replaceAll('_', '/'), 'base64');
  let decisions: readonly DecisionView[] = [];
  const result = await use({
    evidence: { request, approvals: [] },
    async collectApprovals(need) {
      if (noWait) throw sendToWait(need.key.name);
      if (need.request.body.subject.action === 'sign-list')
        throw new BzzzError('BAD_REQUEST', 'a signed list of messages cannot get approvals');
      const collected = await node.pendingRequests.collect(need);
      decisions = collected.decisions;
      return collected.approvals;
    },
  });
  return result === undefined || decisions.length === 0 ? result : { ...result, decisions };
}

/**
 * Returns the input for a request of a batch, if its key accepts a signed request that covers several.
 * @param own the request's field `evidence`.
 * @throws BAD_REQUEST.
 */
export function sharedEvidence(
  node: Node,
  key: string,
  evidence: Evidence,
  own: string | undefined,
): GuardedCall {
  if (own !== undefined) throw new BzzzError('BAD_REQUEST', 'the request has evidence twice');
  const found = node.party.findKey(key);
  const { name, guard } = found;
  if (guard !== undefined && !takesLists(found, node.network))
    throw sendAlone('BAD_REQUEST', `key ${name} needs a signed request for each message`);
  return { evidence, collectApprovals: () => Promise.reject(sendToWait(name)) };
}

export const loginRequired = (): BzzzError =>
  new BzzzError('UNAUTHORISED', 'requests for keys with --approvals are decided by users', {
    why: "a token or the host's socket cannot sign an approval",
    hint: `run ${LOGIN_COMMAND} on the approver's own machine, and repeat the command there`,
  });

function requireUser({ grant }: Call): string {
  const login = loginOf(grant);
  if (login === undefined) throw loginRequired();
  return login.user.name;
}

/** Every user may call these operations. `PendingRequests` checks the permission for each key. */
const FOR_USERS = { scope: 'authenticated' } as const;

const listRequests = operation({
  summary: 'List the requests on this host that the user made or may approve',
  ...FOR_USERS,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'statements' },
  response: z.array(pendingRequest),
  run: ({ node }, call) => node.pendingRequests.list(requireUser(call)),
});

const getMessage = operation({
  summary: 'Get the message of a request that is waiting for approval by users',
  ...FOR_USERS,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'statements' },
  auditRead: 'session.message',
  response: pendingContent,
  run: ({ node }, call) => {
    const content = node.pendingRequests.content(requireUser(call), call.params.id ?? '');
    if (!(content?.message instanceof Uint8Array)) return {};
    return {
      message: content.message.toBase64(),
      shown: content.shown?.toBase64(),
    };
  },
});

const approveRequest = operation({
  summary: "Add the user's signed approval to a request",
  ...FOR_USERS,
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'statements' },
  audit: 'session.approve',
  body: denyRequest.extend({ approval: statement.meta({ description: 'Base64' }) }),
  response: pendingRequest,
  run: ({ node }, call) => {
    const { body, params } = call;
    const approval = decodeField('approval', body.approval, 'base64');
    return node.pendingRequests.approve(requireUser(call), params.id ?? '', approval, body.reason);
  },
});

const denyPending = operation({
  summary: 'End a request that is waiting for approval by users',
  ...FOR_USERS,
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'statements' },
  audit: 'session.deny',
  whileStalled: true,
  body: denyRequest,
  response: pendingRequest,
  run: ({ node }, call) =>
    node.pendingRequests.deny(requireUser(call), call.params.id ?? '', call.body.reason),
});

export const approvalRoutes = {
  'GET /v1/approvals': { operation: listRequests },
  'GET /v1/approvals/:id/message': { operation: getMessage },
  'POST /v1/approvals/:id/approve': { operation: approveRequest },
  'POST /v1/approvals/:id/deny': { operation: denyPending },
} satisfies RouteTable;
