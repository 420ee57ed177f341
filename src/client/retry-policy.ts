/**
 * The client's retry policy: which errors cause a failover, and which calls are safe to retry.
 * Pure.
 *
 * | error                                                             | action               |
 * | ----------------------------------------------------------------- | -------------------- |
 * | an operator has denied the request                                | throw to the caller  |
 * | the host is unavailable: no connection, `DRAINING`, `BUSY`, ...   | try the next host    |
 * | it reaches too few peers: `TIMEOUT`, `SESSION_EXPIRED`, ...       | try the next host    |
 * | the key's policy does not accept requests from this host          | try the next host    |
 * | any other                                                         | throw to the caller  |
 *
 * | call    | retried                                                                      |
 * | ------- | ---------------------------------------------------------------------------- |
 * | `read`  | always                                                                       |
 * | `sign`  | always: identical requests have the same id and join the running session     |
 * | `write` | always: `request` is its idempotency key                                     |
 * | `other` | only if nothing was sent                                                     |
 * @module
 */
import type { BzzzError, ErrorCode } from '../base/errors.ts';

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
 * Whether the host responded, but lacks a version that the client has seen. Replication usually
 * delivers the version within seconds.
 */
export const isLagging = ({ details }: BzzzError): boolean => details.lagging === true;

/** Whether the key's policy does not accept requests from the host that responded. */
const isRequesterRejected = ({ code, details }: BzzzError): boolean =>
  code === 'REFUSED_BY_POLICY' && details.rule === 'requester';

/**
 * A request that one operator has denied can still time out. The next host may be that operator's,
 * and would count as an approval because it is the requester.
 */
const isDenied = ({ details: { decisions } }: BzzzError): boolean =>
  Array.isArray(decisions) && decisions.some((one) => one?.state === 'denied');

/** Whether the same request could succeed later or on another host. */
export const isTransient = (error: BzzzError): boolean =>
  !isDenied(error) &&
  (isHostError(error) || PARTITIONED.has(error.code) || isRequesterRejected(error));

/** Whether to try the next host. */
export const shouldFailOver = (kind: CallKind, error: BzzzError): boolean =>
  isTransient(error) && (kind !== 'other' || error.details.sent === false);
