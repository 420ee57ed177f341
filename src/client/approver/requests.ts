/**
 * Finds, approves and denies the requests that wait for approval by users, on hosts that may lie.
 *
 * A request's ID is a hash of everything that determines its display, and this client computes it.
 * An approval signs the same values, and holders compare them with the real request and key. A
 * host that alters any of them therefore gets another ID, and an approval that no holder accepts.
 * The state, the times and the other users' decisions are only the host's claims.
 * @module
 */
import { z } from 'zod';
import {
  type LoginKey,
  requestHash,
  signStatement,
  type UserRequest,
} from '../../access/statements.ts';
import { decodeRequest } from '../../access/verifier.ts';
import type { ClusterId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import {
  notPending,
  PENDING_ID_DIGITS,
  PENDING_LIMITS,
  type PendingView,
  pendingId,
  pendingRequest,
} from '../../mpc/api/approval-schemas.ts';
import type { HostClient } from '../host-client.ts';

export type ApprovalHost = Pick<HostClient, 'name' | 'peerId' | 'unchecked' | 'until'>;

export interface Pending {
  readonly clusterId: ClusterId;
  readonly host: ApprovalHost;
  readonly view: PendingView;
  readonly request: UserRequest;
}

export interface Listing {
  /** Newest first. */
  readonly requests: readonly Pending[];
  readonly failures: readonly { readonly name: string; readonly error: BzzzError }[];
}

export type Signer = (untilMs: number) => Promise<LoginKey & { readonly user: string }>;

const listSchema = z.array(pendingRequest).max(PENDING_LIMITS.perHost + PENDING_LIMITS.ended);

export const falseResponse = ({ name }: ApprovalHost, problem: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `host ${name} ${problem}`, {
    hint: 'tell an administrator, because the host may be compromised',
  });

export function parseResponse<T>(host: ApprovalHost, schema: z.ZodType<T>, value: unknown): T {
  const { success, data } = schema.safeParse(value);
  if (!success) throw falseResponse(host, 'sent a malformed response');
  return data;
}

function checked(clusterId: ClusterId, host: ApprovalHost, view: PendingView): Pending {
  const request = decodeRequest(new Uint8Array(Buffer.from(view.request, 'base64')));
  if (view.id !== pendingId(clusterId, request, view.key))
    throw falseResponse(host, 'sent a request that does not match its ID');
  // Otherwise a host could confirm the denial of a request that continues on another.
  if (request.via !== host.peerId) throw falseResponse(host, "sent another host's request");
  return { clusterId, host, view, request };
}

/**
 * Asks all hosts at once. Never rejects.
 * @param isWanted ends the wait for the other hosts, so that one that is down causes no delay.
 */
export async function listRequests(
  clusterId: ClusterId,
  hosts: readonly ApprovalHost[],
  isWanted: (pending: Pending) => boolean = () => false,
): Promise<Listing> {
  const failures: Listing['failures'][number][] = [];
  const found = new AbortController();
  const ask = async (host: ApprovalHost): Promise<readonly Pending[]> => {
    try {
      const response = await host.until(found.signal).unchecked('GET /v1/approvals');
      const all = parseResponse(host, listSchema, response).map((view) =>
        checked(clusterId, host, view),
      );
      if (all.some(isWanted)) found.abort();
      return all;
    } catch (thrown) {
      failures.push({ name: host.name, error: toBzzzError(thrown) });
      return [];
    }
  };
  const lists = await Promise.all(hosts.map(ask));
  const requests = lists.flat().sort((a, b) => compareText(b.view.createdAt, a.view.createdAt));
  return { requests, failures };
}

/** @throws CONFLICT if the prefix is ambiguous. */
export function findRequest({ requests }: Listing, prefix: string): Pending | undefined {
  const found = requests.filter(({ view }) => prefix !== '' && view.id.startsWith(prefix));
  if (found.length <= 1) return found[0];
  throw new BzzzError('CONFLICT', `ID prefix ${prefix} is ambiguous (${found.length} matches)`, {
    hint: 'specify the full ID from `bzzz session ls`',
  });
}

/** Explains why {@link findRequest} found nothing. */
export function missingRequest({ failures }: Listing, id: string): BzzzError {
  const [first] = failures;
  if (first === undefined) {
    return new BzzzError('NOT_FOUND', `request ${id} not found`, {
      why: "you see only your own requests, and those for which you have the permission approve:KEY; key changes need a host's operator",
      hint: "run `bzzz session ls`, because a request gets a new ID when it moves to another host; approve a host's request on that host",
    });
  }
  const names = failures.map(({ name }) => name).join(' or ');
  return new BzzzError(first.error.code, `request ${id} may still be pending on ${names}`, {
    why: failures.map(({ name, error }) => `${name}: ${errorText(error)}`).join('; '),
    hint: 'repeat the command, or run `bzzz session ls` to see whether it has moved to another host',
  });
}

/**
 * Call it before a decision on a request that is not displayed first. The error omits the full ID,
 * which might be that of a substitute.
 * @throws BAD_USAGE.
 */
export function checkFullId({ view }: Pending, typed: string): void {
  if (typed === view.id) return;
  throw new BzzzError('BAD_USAGE', `specify all ${PENDING_ID_DIGITS} digits of the request's ID`, {
    why: 'a host could substitute another request whose ID has the same prefix',
    hint: 'copy the ID from the request that you reviewed with `bzzz session ls` or `bzzz session show`',
  });
}

function updated({ clusterId, host, view }: Pending, response: unknown): Pending {
  const next = checked(clusterId, host, parseResponse(host, pendingRequest, response));
  if (next.view.id !== view.id) throw falseResponse(host, 'responded about another request');
  return next;
}

/** A request whose message review.ts has checked and decoded, unless `isComplete` is false. */
export interface Reviewed extends Pending {
  readonly isComplete: boolean;
}

/** @throws CONFLICT if the request has ended; BAD_USAGE if its message is missing. */
export function checkApprovable({ view, isComplete }: Reviewed): void {
  if (view.state !== 'waiting') throw notPending(view);
  if (isComplete) return;
  throw new BzzzError('BAD_USAGE', 'cannot approve a message that the host has not sent', {
    why: 'hosts do not send messages above 1 MiB to approvers',
    hint: `get a copy of the file, and run \`bzzz session approve ${view.id} --file FILE\``,
  });
}

export async function approveRequest(
  reviewed: Reviewed,
  signer: Signer,
  reason: string,
): Promise<Pending> {
  checkApprovable(reviewed);
  const { clusterId, host, request, view } = reviewed;
  const loginKey = await signer(request.expires);
  const statement = {
    user: loginKey.user,
    request: requestHash(clusterId, request),
    key: view.key.name,
    keyId: view.key.keyId,
    suite: view.key.suite,
    groupKey: Buffer.from(view.key.groupKey, 'hex'),
  };
  const body = { approval: signStatement('approval', statement, loginKey).toBase64(), reason };
  const path = { id: view.id };
  return updated(reviewed, await host.unchecked('POST /v1/approvals/{id}/approve', { path, body }));
}

/** @throws unless the request's host confirms the denial. */
export async function denyRequest(pending: Pending, reason: string): Promise<Pending> {
  const { host, view } = pending;
  const input = { path: { id: view.id }, body: { reason } };
  const next = updated(pending, await host.unchecked('POST /v1/approvals/{id}/deny', input));
  if (next.view.state !== 'denied') throw falseResponse(host, 'did not confirm the denial');
  return next;
}
