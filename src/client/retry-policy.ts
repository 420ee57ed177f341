/**
 * The client's retry policy: which errors cause a failover, and which calls are safe to retry. The
 * kind of a call follows from its route's declaration (declarations.ts). Pure.
 *
 * | error                                                             | action               |
 * | ----------------------------------------------------------------- | -------------------- |
 * | an approver has denied the request                                | throw to the caller  |
 * | the host is unavailable: no connection, `DRAINING`, `BUSY`, ...   | try the next host    |
 * | it reaches too few peers: `TIMEOUT`, `SESSION_EXPIRED`, ...       | try the next host    |
 * | the key's policy does not accept requests from this host          | try the next host    |
 * | it is cut off or not a member: `NO_QUORUM`, `NOT_A_MEMBER`, ...   | try each host once   |
 * | it cannot list files consistently                                 | try each host once   |
 * | too many requests wait for approvers on it                        | try each host once   |
 * | any other                                                         | throw to the caller  |
 *
 * | call    | retried                                                                      |
 * | ------- | ---------------------------------------------------------------------------- |
 * | `read`  | always                                                                       |
 * | `sign`  | always: identical requests have the same id and join the running session     |
 * | `write` | always: `request` is its idempotency key                                     |
 * | `other` | only if nothing was sent, or a host that is cut off has refused to start it  |
 *
 * A login has the same rights on every host, so it also tries the others once after a refusal that
 * may be particular to one host.
 * @module
 */

import { BzzzError, type ErrorCode } from '../base/errors.ts';
import { LOGIN_COMMAND } from '../base/hints.ts';
import { rejectsConsistent } from '../base/previous-release.ts';
import { usesSelf } from './addresses.ts';
import { retryOf, routeOf } from './declarations.ts';
import { checkRecipient, checkRemoteBody } from './secrets.ts';

export type CallKind = 'read' | 'sign' | 'write' | 'other';

/**
 * Errors that mean the host itself is unhealthy. After several, the client avoids it for a while.
 */
const UNHEALTHY: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  ...(['DAEMON_UNREACHABLE', 'DRAINING', 'BUSY'] as const),
  ...(['NOT_INITIALISED', 'NO_TOKEN', 'DISK_FAILED'] as const),
]);

const PARTITIONED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  ...(['TIMEOUT', 'PEER_UNREACHABLE', 'INSUFFICIENT_PARTIES', 'SESSION_EXPIRED'] as const),
]);

/** Whether the error is about the host rather than the request. */
export const isHostError = ({ code }: BzzzError): boolean => UNHEALTHY.has(code);

/**
 * Whether no daemon served the call, because the host is unhealthy or the client timed out. A
 * rejected token does not count, because a fallback to offline data would hide that error from the
 * operator.
 */
export const isUnavailable = (error: BzzzError): boolean =>
  error.details.silent === true || (isHostError(error) && error.code !== 'NO_TOKEN');

/**
 * Whether a daemon that works has refused the call for now, or the call got no turn in the client's
 * queue. The client's own diagnosis of a daemon that does not respond names the socket.
 */
export const isOverloaded = ({ code, details }: BzzzError): boolean =>
  code === 'BUSY' && details.socket === undefined;

/** Whether too many requests already wait for approvers on the host. That lasts until people decide. */
export const isApprovalBacklog = ({ code, details }: BzzzError): boolean =>
  code === 'BUSY' && details.rule === 'approvals';

/**
 * Whether the host responded, but lacks a version that the client has seen. Replication usually
 * delivers the version within seconds.
 */
export const isLagging = ({ details }: BzzzError): boolean => details.lagging === true;

/** Whether the key's policy does not accept requests from the host that responded. */
const isRequesterRejected = ({ code, details }: BzzzError): boolean =>
  code === 'REFUSED_BY_POLICY' && details.rule === 'requester';

/** Whether the host that responded to a signature or a decryption cannot use its key. */
export const lacksKey = (error: BzzzError): boolean =>
  isRequesterRejected(error) || error.code === 'NOT_FOUND';

/** A denial is final. On the next host, the request would ask the approvers again. */
const isDenied = ({ details: { decisions } }: BzzzError): boolean =>
  Array.isArray(decisions) && decisions.some((one) => one?.state === 'denied');

/** Whether the same request could succeed later or on another host. */
export const isTransient = (error: BzzzError): boolean =>
  !isDenied(error) &&
  (isHostError(error) || PARTITIONED.has(error.code) || isRequesterRejected(error));

/** Whether a call that every host has failed is worth repeating after a pause. */
export const isOutage = (error: BzzzError): boolean =>
  error.code !== 'NO_TOKEN' && (isTransient(error) || isCutOff(error) || isOutcomeUnknown(error));

/** Whether to try the next host. */
export const shouldFailOver = (kind: CallKind, error: BzzzError): boolean =>
  isTransient(error) && (kind !== 'other' || error.details.sent === false);

const INDEFINITE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  ...(['TIMEOUT', 'DAEMON_UNREACHABLE', 'NO_QUORUM', 'DISK_FAILED'] as const),
  ...(['DRAINING', 'INTERNAL'] as const),
]);

/** Whether a write that failed with this error may have been applied, or may still be. */
export const isOutcomeUnknown = ({ code, details }: BzzzError): boolean =>
  typeof details.sent === 'boolean' ? details.sent : INDEFINITE.has(code);

/**
 * Whether a conditional write lost to a version that was dropped since. The cluster cannot tell whether
 * that version came from an earlier attempt of the same write.
 */
export const isOutdated = ({ code, details }: BzzzError): boolean =>
  code === 'GONE' && details.dropped === true && details.newest !== undefined;

/** Refusals that hold for every attempt of a write, because they concern its input or its address. */
const CONCLUSIVE: readonly ErrorCode[] = ['CONFLICT', 'GONE', 'BAD_REQUEST', 'INVALID_ADDRESS'];

/**
 * Chooses the error to report for a write. A host that refuses a retry for a reason of its own knows
 * nothing about an earlier attempt, so its error must not hide that the outcome is unknown.
 */
export function chooseWriteError(last: BzzzError, attempts: readonly BzzzError[]): BzzzError {
  const { code, details } = last;
  if (isOutdated(last) && attempts.some(isOutcomeUnknown)) return last.withDetails({ sent: true });
  const isStored = code === 'TOO_LARGE' && details.version !== undefined;
  if (code === 'INTERRUPTED' || CONCLUSIVE.includes(code) || isStored || isOutcomeUnknown(last))
    return last;
  return attempts.findLast(isOutcomeUnknown) ?? last;
}

/** Converts the error of a write whose idempotency key had no unknown outcome in an earlier call. */
export function asConflict(error: BzzzError): BzzzError {
  if (!isOutdated(error) || isOutcomeUnknown(error)) return error;
  const { newest } = error.details;
  return new BzzzError('CONFLICT', `the file has changed, and its latest version is ${newest}`, {
    hint: 'read it again, and repeat the write with that version',
    details: { newest },
  });
}

/** Whether too few hosts were connected to start a session, and no operator is deciding on a change. */
const isShortage = ({ code, details }: BzzzError): boolean =>
  (code === 'INSUFFICIENT_PARTIES' || code === 'INSUFFICIENT_PERSISTENT_PARTIES') &&
  !details.waitingFor?.length;

/** Whether the host lacked the peers that the request needs. Other hosts may still have them. */
const isCutOff = (error: BzzzError): boolean =>
  error.code === 'NO_QUORUM' ||
  error.code === 'NO_LEADER' ||
  (error.code === 'NOT_FOUND' && error.details.certain === false) ||
  isShortage(error);

/** Whether a host that may still answer pings has timed out, cannot write or is cut off. */
export const isInTrouble = (error: BzzzError): boolean =>
  error.details.silent === true || error.code === 'DISK_FAILED' || isCutOff(error);

/** Whether the host, or one that the request names, was removed or has not been admitted yet. */
const isNotMember = ({ code }: BzzzError): boolean =>
  code === 'NOT_A_MEMBER' || code === 'REMOVED_FROM_ROSTER';

/**
 * Chooses the error to report after all hosts of a client without a login have failed. An error
 * that only means that one host could not serve the call must not replace one about the request.
 */
export function lastResponse(errors: readonly BzzzError[]): BzzzError | undefined {
  const responses = errors.filter((one) => !isHostError(one));
  const last = responses.findLast((one) => !isNotMember(one)) ?? responses.at(-1) ?? errors.at(-1);
  const isFinal = (one: BzzzError): boolean => isCutOff(one) && !isTransient(one);
  return last && isUnavailable(last) ? (errors.findLast(isFinal) ?? last) : last;
}

// In the following functions, a path may have a query string.

/**
 * The calls of kind `other` that have the same effect on every member. The rest, such as
 * `POST /v1/leave` or the repair of a share, could act on the wrong host after a failover.
 */
const FOR_ANY_MEMBER =
  /^\/v1\/(sign|decrypt(\/age)?|channels\/publish|ca\/[^/]+\/certificates|keys(\/[^/]+\/(refresh|reshare|rules))?)(\?|$)/;

/**
 * Whether a running host could not serve a call that the others may serve: it is cut off from them,
 * it is not a member, or it cannot list files consistently. Unlike a transient error, this does
 * not cause another round.
 */
export function needsOtherHost(kind: CallKind, path: string, error: BzzzError): boolean {
  if (isDenied(error)) return false;
  // After NO_QUORUM or NO_LEADER, such a call may have taken effect.
  if (kind === 'other')
    return FOR_ANY_MEMBER.test(path) && (isNotMember(error) || isShortage(error));
  return isCutOff(error) || isNotMember(error) || rejectsConsistent(error);
}

/** Whether a request makes the holders of a key sign or decrypt. */
export const isKeyOperation = (method: string, path: string): boolean =>
  retryOf(routeOf(method, path)) === 'joined';

/** Whether a route accepts an idempotency key. */
export const isWrite = (method: string, path: string): boolean =>
  retryOf(routeOf(method, path)) === 'with-key';

const parametersOf = (path: string, body: unknown): Readonly<Record<string, unknown>> => ({
  ...Object.fromEntries(new URLSearchParams(path.split('?')[1])),
  ...Object(body),
});

/** Classifies a request to interchangeable hosts. A decryption is retried like a signature. */
function kindOfRequest(method: string, path: string, body: unknown): CallKind {
  const { fresh, request } = parametersOf(path, body);
  switch (retryOf(routeOf(method, path))) {
    case 'always':
      return 'read';
    case 'joined':
      return ['', '1', 'true'].includes(String(fresh)) ? 'other' : 'sign';
    case 'with-key':
      return request === undefined ? 'other' : 'write';
    case 'same-host':
      return method === 'GET' ? 'read' : 'other';
    case 'if-unsent':
      return 'other';
  }
}

/** @throws BAD_REQUEST if the request is meant for a particular host. */
function checkAnyHost(method: string, path: string, body?: unknown): void {
  const { address, share } = parametersOf(path, body);
  const isSelf = typeof address === 'string' && usesSelf(address);
  if (isSelf || share !== undefined || retryOf(routeOf(method, path)) === 'same-host') {
    const subject = isSelf ? `the address ${address}` : 'this operation';
    throw new BzzzError('BAD_REQUEST', `${subject} needs a particular host`, {
      why: 'a login uses any host of the cluster',
      hint: 'name one host with --endpoint NAME, BZZZ_ENDPOINT or the `endpoints` option',
    });
  }
  checkRemoteBody(`${method} ${path}`, body);
  // Only a transit agent with host tokens sends a plaintext, and its user has chosen those hosts.
  checkRecipient({ ...Object(body), plaintext: undefined }, Number.POSITIVE_INFINITY);
}

/**
 * Whether a host refused a request that another may accept: its access list or its keys lag behind,
 * or it is not a voter, a key's requester, an encrypted file's reader, an address's writer or an
 * invitation's issuer.
 */
export function isHostRefusal(method: string, path: string, error: BzzzError): boolean {
  const { code, details } = error;
  if (isDenied(error)) return false;
  if (details.sent === false || (details.access ?? details.own) !== undefined) return true;
  if (code === 'UNAUTHORISED') return details.scope !== 'owner';
  // The path or the ciphertext names a key, a session or an invitation that this host may lack.
  if (code === 'NOT_FOUND')
    return isKeyOperation(method, path) || routeOf(method, path).includes('{');
  if (code === 'NOT_A_VOTER') return true;
  if (code === 'REFUSED_BY_POLICY' && (details.rule === 'stopped' || details.rule === 'no-program'))
    return failedBeforeHolders(error);
  return code === 'NOT_A_READER' || code === 'NOT_A_MEMBER' || isRequesterRejected(error);
}

/** Errors of a decryption that depend on the host or its token. */
const BEFORE_HOLDERS: readonly ErrorCode[] = [
  ...(['DRAINING', 'BUSY', 'NOT_INITIALISED', 'NOT_A_MEMBER'] as const),
  ...(['NO_TOKEN', 'UNAUTHORISED', 'NOT_FOUND', 'REFUSED_BY_POLICY'] as const),
];

/**
 * Whether a host failed before it asked the holders. With API tokens their verdict is final: the
 * next host would wait for them again.
 */
export function failedBeforeHolders({ code, details }: BzzzError): boolean {
  // A connection can also break while the request waits for the holders.
  if (code === 'DAEMON_UNREACHABLE') return details.sent === false;
  return (
    BEFORE_HOLDERS.includes(code) && details.waitingFor === undefined && details.rule !== 'retired'
  );
}

/** Chooses the error to report after all hosts have failed: that of the host that got furthest. */
export function mostTelling(errors: readonly BzzzError[]): BzzzError {
  const rank = (error: BzzzError): number => {
    if (error.code === 'DAEMON_UNREACHABLE') return 3;
    if (isUnavailable(error)) return 2;
    return isRequesterRejected(error) || isNotMember(error) || error.details.sent === false ? 1 : 0;
  };
  const [best] = errors.toSorted((a, b) => rank(a) - rank(b));
  if (best !== undefined && (errors.length === 1 || rank(best) < 3)) return best;
  return new BzzzError('DAEMON_UNREACHABLE', 'cannot reach any host of the cluster', {
    why: errors.map(({ message, why }) => (why ? `${message}: ${why}` : message)).join('; '),
    hint: `check the network; if the hosts were replaced, run ${LOGIN_COMMAND} with a new link (a login file needs --token-file and --out), or get new tokens`,
    details: {
      sent: errors.some(({ details }) => details.sent !== false),
      ...(errors.some(({ details }) => details.connectionRefused) && { connectionRefused: true }),
    },
    cause: best?.cause,
  });
}

/** For the hosts of a login, and for the agents' host tokens. */
export const ANY_HOST = {
  check: checkAnyHost,
  kindOf: kindOfRequest,
  isRefusal: isHostRefusal,
  choose: mostTelling,
};

/**
 * For a command that encrypts or decrypts with the hosts of a token file. Each token has its own
 * scopes, and may count as its host's approval, so a request that may have reached the holders stays
 * with its host.
 */
export const UNTIL_HOLDERS: typeof ANY_HOST = {
  check: () => undefined,
  kindOf: () => 'other',
  isRefusal: (method, path, error) =>
    routeOf(method, path) === 'GET /v1/keys/{name}' ||
    (isKeyOperation(method, path) && failedBeforeHolders(error)),
  choose: (errors) => errors.findLast(isShortage) ?? mostTelling(errors.slice(-1)),
};
