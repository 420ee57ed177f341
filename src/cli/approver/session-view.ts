/**
 * Presents a request that needs approval by users as a session, for the `session` commands.
 * @module
 */
import { loginCaller } from '../../access/types.ts';
import { toHex } from '../../base/bytes.ts';
import type { Pending } from '../../client/approver/requests.ts';
import type { Review } from '../../client/approver/review.ts';
import { ECDSA_HASHES } from '../../formats/types.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';

/** The summary of a request that this client has decoded for an approver. */
export interface ApprovalView
  extends Pick<SessionResponse, 'hash' | 'path' | 'meta' | 'requestedBy'> {
  readonly state: 'waiting';
  readonly key: string;
  readonly requester: string;
  /** SHA-256. For a decryption, which has no message, this is the request's ID. */
  readonly messageHash: string;
  readonly messageSize: number;
  readonly what: Review['what'];
  /** Reported by the requesting host, and not verified. */
  readonly cause?: Review['view']['cause'];
}

export type ShownSession = SessionResponse & { readonly approval?: ApprovalView };

export function sessionOf({ view, request }: Pending): SessionResponse {
  const { subject, via, user } = request;
  const { state, needs, decisions, createdAt, deadline } = view;
  return {
    sessionId: view.id,
    ...(subject.action === 'sign'
      ? {
          kind: 'sign',
          messageHash: toHex(subject.messageHash),
          hash: ECDSA_HASHES.find((one) => one === subject.hash),
          path: subject.path,
          meta: subject.note,
        }
      : { kind: 'decrypt' }),
    state,
    key: view.key.name,
    keyId: view.key.keyId,
    initiator: via,
    requester: via,
    requestedBy: loginCaller(user),
    waitingFor: view.waitingFor,
    needs,
    decisions,
    parties: [],
    attempt: 0,
    createdAt,
    expiresAt: deadline,
    deadline,
    events: [],
  };
}

/** Adds the summary for an approver. */
export function reviewedSession(
  review: Review,
): SessionResponse & { readonly approval: ApprovalView } {
  const session = sessionOf(review);
  const { sessionId, initiator: requester, messageHash = sessionId, meta, requestedBy } = session;
  const approval = {
    state: 'waiting',
    key: review.view.key.name,
    requester,
    requestedBy,
    messageHash,
    hash: session.hash,
    path: session.path,
    messageSize: review.message?.length ?? 0,
    what: review.what,
    cause: review.view.cause,
    meta,
  } as const;
  return { ...session, approval };
}
