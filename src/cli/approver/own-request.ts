/**
 * Finds a requester's own pending request, for progress reports.
 * @module
 */
import type { Subject } from '../../access/statements.ts';
import { type ApprovalHost, listRequests, type Pending } from '../../client/approver/requests.ts';
import type { Login } from '../../client/node/login.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';
import { sessionOf } from './session-view.ts';

/** Asks all hosts, because the request may have failed over. The request itself reports errors. */
export async function findOwnRequest(
  login: Login,
  hosts: readonly ApprovalHost[],
  isOwn: (subject: Subject, keyName: string) => boolean,
): Promise<SessionResponse | undefined> {
  const { user } = await login.signer();
  const isWanted = ({ view, request }: Pending): boolean =>
    view.state === 'waiting' && request.user === user && isOwn(request.subject, view.key.name);
  const { requests } = await listRequests(login.link.clusterId, hosts, isWanted);
  const found = requests.find(isWanted);
  return found && sessionOf(found);
}
