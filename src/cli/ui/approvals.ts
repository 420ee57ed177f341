/**
 * The routes under `/local/approvals`, with which the page of `bzzz ui` shows and decides requests
 * that need approval by users. Decoding and signing happen here, on the approver's machine. Hosts
 * do not have these routes, so a page that a host serves cannot approve.
 * @module
 */

import { validate } from '../../base/api-input.ts';
import { compareText } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import {
  type ApprovalHost,
  approveRequest,
  checkFullId,
  denyRequest,
  findRequest,
  listRequests,
  missingRequest,
  type Pending,
} from '../../client/approver/requests.ts';
import { reviewRequest } from '../../client/approver/review.ts';
import type { LocalRequest, LocalRequests, LocalReview } from '../../client/local-approvals.ts';
import type { Login } from '../../client/node/login.ts';
import { reasonSchema } from '../../mpc/sessions/approver.ts';

const LIST = 'GET /local/approvals';
const REQUEST =
  /^(?:GET \/local\/approvals\/([\da-f]+)|POST \/local\/approvals\/([\da-f]+)\/(approve|deny))$/;

const rowOf = (
  { view, request: { via, user, subject } }: Pending,
  viewer: string,
): LocalRequest => ({
  sessionId: view.id,
  key: view.key.name,
  keyId: view.key.keyId,
  asker: via,
  user,
  state: view.state,
  isMine: view.state === 'waiting' && view.waitingFor.includes(viewer),
  needs: view.needs,
  decisions: view.decisions ?? [],
  since: view.createdAt,
  until: view.deadline,
  isDecryption: subject.action !== 'sign',
  ...(subject.action === 'sign' && subject.note !== undefined && { meta: subject.note }),
});

/**
 * @param target the method and the path.
 * @param reason the request's body.
 */
export async function serveApprovals(
  login: Login,
  hosts: readonly ApprovalHost[],
  target: string,
  reason: string,
): Promise<LocalRequests | LocalReview | LocalRequest> {
  const { clusterId } = login.link;
  if (target === LIST) {
    const before = login.knownHosts.map(({ name }) => name);
    const { requests, failures } = await listRequests(clusterId, hosts);
    const { user } = await login.signer();
    // The responses may have revealed that a host which failed was removed.
    await login.settled();
    const removed = before.filter((name) => !login.knownHosts.some((host) => host.name === name));
    return {
      requests: requests.map((one) => rowOf(one, user)),
      hosts: login.link.hosts.map(({ peerId, name }) => ({ peerId, name })),
      failures: failures
        .filter(({ name }) => !removed.includes(name))
        .map(({ name, error }) => ({
          peerId: hosts.find((host) => host.name === name)?.peerId,
          name,
          error: errorText(error),
        }))
        .sort((a, b) => compareText(a.name, b.name)),
    };
  }
  const [, shownId, id = shownId, decision] = REQUEST.exec(target) ?? [];
  if (id === undefined) throw new BzzzError('NOT_FOUND', 'no such route');
  validate('reason', reasonSchema, reason);
  const listing = await listRequests(clusterId, hosts, ({ view }) => view.id === id);
  const pending = findRequest(listing, id);
  if (pending === undefined) throw missingRequest(listing, id);
  checkFullId(pending, id);
  const { user } = await login.signer();
  if (decision === 'deny') return rowOf(await denyRequest(pending, reason), user);
  const review = await reviewRequest(pending);
  if (decision === 'approve')
    return rowOf(await approveRequest(review, (until) => login.signer(until), reason), user);
  const { form, text } = review.what;
  return { form, text, details: review.details, needsFile: !review.isComplete };
}
