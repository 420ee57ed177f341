/**
 * The catalogue of error codes, and `BzzzError`, which carries them. Scripts, tests and other hosts
 * match on the code, so a code must never be removed or change its meaning. The texts may change.
 * @module
 */

import type { ErrorDetails } from './error-details.ts';
import {
  CHECK_VERSIONS,
  IF_SET_UP_BEFORE,
  RESTORE_COMMANDS,
  SETTLE_FORK,
  showSessionHint,
} from './hints.ts';
import { isError } from './is-error.ts';
import { LIMITS } from './limits.ts';
import { sizeText } from './size-text.ts';
import { systemAdvice, systemReason } from './system-reason.ts';

/**
 * One entry of the catalogue. `exit` is the CLI exit code and `http` the status code of the control
 * API. `means` and `hint` are the default reason and advice, which an individual error can
 * override. `bzzz help errors` prints these entries.
 */
interface ErrorKind {
  readonly exit: number;
  readonly http: number;
  readonly means: string;
  readonly hint: string;
}

type Texts = readonly [means: string, hint: string];
const kind = (exit: number, http: number, [means, hint]: Texts): ErrorKind => ({
  exit,
  http,
  means,
  hint,
});

/** Grouped by exit code, as in docs/reference/errors.md. */
export const ERRORS = {
  // Exit code 1: other failures
  INTERNAL: kind(1, 500, [
    'an internal error occurred; this is a bug in bzzz',
    'try again; if this persists, report the bug and include the daemon log',
  ]),
  DISK_FAILED: kind(1, 500, [
    'a disk read or write failed',
    'check whether the disk that holds the data directory is full, read-only or damaged',
  ]),
  STORE_LOCKED: kind(1, 409, [
    'only one process can use a data directory at a time',
    'stop the other daemon, or specify a different directory with --data-dir',
  ]),
  STORE_MISSING: kind(1, 500, [
    'part of the data directory is missing',
    `mount its disk or put the missing directory back; if it is lost, run ${RESTORE_COMMANDS}`,
  ]),
  STORE_CORRUPT: kind(1, 500, [
    'files in the data directory are corrupt or truncated',
    `do not delete the data directory; run \`bzzz salvage\`, ${RESTORE_COMMANDS}`,
  ]),
  SCHEMA_TOO_NEW: kind(1, 500, [
    'the data was written by a newer version of bzzz',
    'upgrade bzzz on this host',
  ]),
  SESSION_FAILED: kind(1, 502, [
    'the hosts did not complete the session',
    'run `bzzz session show ID` for details',
  ]),
  ROSTER_FORK: kind(1, 500, ['two hosts have conflicting rosters', SETTLE_FORK]),
  KEYSTORE_LOCKED: kind(1, 500, [
    'the key shares on this host cannot be decrypted without the correct passphrase or key file',
    'check that BZZZ_KEY_PASSPHRASE_FILE points to the original passphrase file',
  ]),
  SHARE_CORRUPT: kind(1, 500, [
    'the key share is corrupt or belongs to a different key',
    'run `bzzz key show NAME` to see the state of each share and the remedy',
  ]),
  BUSY: kind(1, 503, ['the host is handling too many requests', 'try again later']),
  DRAINING: kind(1, 503, [
    'the daemon is shutting down, or its host is leaving the cluster',
    'use another host, or try again after the daemon has restarted',
  ]),
  NOT_LEADER: kind(1, 503, [
    'only the leader can perform this operation',
    'try again; run `bzzz leader` to see the current leader',
  ]),
  LEADERSHIP_LOST: kind(1, 503, [
    'the leader changed during the request, so the change may or may not have been applied',
    'check `bzzz roster` before you try again',
  ]),
  STALE_EPOCH: kind(1, 409, [
    'the key shares were rotated during the request',
    'retry the request to use the new shares',
  ]),
  STALE_TERM: kind(1, 409, [
    'a new leader was elected during the request',
    'no action is needed; the new leader takes over',
  ]),
  NOT_DELIVERED: kind(1, 502, [
    'the webhook did not accept the notification',
    'check the settings notify.url, notify.format and notify.proxy',
  ]),
  UNSUPPORTED_RUNTIME: kind(1, 500, [
    'a program that this command needs is not installed',
    'install the program, and repeat the command',
  ]),
  // Exit code 2: invalid usage or input
  BAD_USAGE: kind(2, 400, [
    'the command has invalid arguments or options',
    'run `bzzz help` for usage',
  ]),
  BAD_CONFIG: kind(2, 400, [
    'a flag, an environment variable or the configuration file contains an invalid setting',
    'correct the setting; run `bzzz help settings` for the list of settings',
  ]),
  BAD_REQUEST: kind(2, 400, [
    'the request contains an invalid value',
    'check the request against the API specification at /openapi.json',
  ]),
  BAD_MESSAGE: kind(2, 400, ['another host sent an invalid message', CHECK_VERSIONS]),
  INVALID_ADDRESS: kind(2, 400, [
    'a valid address looks like ucxl://shared:notes@lab:handbook/page.md',
    'see docs/reference/ucxl-addresses.md for the address syntax',
  ]),
  INVALID_COMPOSITION: kind(2, 400, [
    'the number of holders or their roles are invalid',
    'specify the number of holders with --parties N; any --role counts must add up to N',
  ]),
  INVALID_THRESHOLD: kind(2, 400, [
    'the threshold must be an integer between 2 and the number of holders',
    'specify a valid threshold, for example --threshold 2 --parties 3',
  ]),
  UNSUPPORTED_MEDIA: kind(2, 415, [
    'the API accepts only JSON and, on some routes, binary data',
    'set the Content-Type header to application/json',
  ]),
  UNSUPPORTED_SUITE: kind(2, 400, [
    'this version of bzzz does not support the ciphersuite',
    'choose a suite from `bzzz key create --help`, and upgrade the hosts that do not support it',
  ]),
  NOT_SUPPORTED: kind(2, 501, [
    'one of the hosts runs a version of bzzz that does not support this operation',
    'upgrade bzzz on all hosts; see docs/how-to/upgrade.md',
  ]),
  NOT_DECRYPTABLE: kind(2, 400, [
    'the ciphertext was modified, is for an unknown key, or has a different label or associated data',
    'use the same cluster, label and associated data as for encryption',
  ]),
  TOO_LARGE: kind(2, 413, [
    'the input exceeds a size limit, or the store is full',
    'reduce the size of the input, or run `bzzz compact` or raise storage.capacity',
  ]),
  LOOSE_PERMISSIONS: kind(2, 400, [
    'the file can be read or modified by other users',
    'restrict the file and its directory to the user that runs bzzz',
  ]),
  PATH_TOO_LONG: kind(2, 400, [
    'Unix socket paths are limited to 107 bytes',
    'set BZZZ_CONTROL_SOCKET to a shorter path in a directory that you own',
  ]),
  INVALID_INVITATION: kind(2, 400, [
    'an invitation is a single line that starts with bzzz1',
    'copy the complete invitation from the output of `bzzz invite`',
  ]),
  // Exit code 3: the daemon is not available
  DAEMON_UNREACHABLE: kind(3, 503, [
    'the daemon is not running',
    'start the daemon with `bzzz daemon`, or specify its socket with --socket',
  ]),
  NOT_INITIALISED: kind(3, 503, [
    'this host is not a member of a cluster yet',
    `run \`bzzz init --cluster NAME\` on the first host and \`bzzz join INVITATION\` on the others; ${IF_SET_UP_BEFORE}`,
  ]),
  // Exit code 4: not found
  NOT_FOUND: kind(4, 404, [
    'the requested item was not found on this host',
    'check the spelling; run `bzzz key ls` or `bzzz session ls` to list keys or sessions',
  ]),
  GONE: kind(4, 410, [
    'the content at this address was deleted',
    'run `bzzz history ADDRESS` to find an earlier version',
  ]),
  TEMPORAL_OUT_OF_RANGE: kind(4, 404, [
    'the requested version does not exist',
    'specify an existing version',
  ]),
  // Exit code 5: too few hosts
  INSUFFICIENT_PARTIES: kind(5, 503, [
    'not enough hosts are connected and ready',
    'start more hosts or request fewer holders; run `bzzz peers` to see which hosts are online',
  ]),
  INSUFFICIENT_PERSISTENT_PARTIES: kind(5, 503, [
    'not enough persistent hosts are connected and ready',
    'start more persistent hosts or request fewer; run `bzzz peers` to see which hosts are online',
  ]),
  NO_QUORUM: kind(5, 503, [
    'not enough hosts responded',
    'start more hosts; run `bzzz peers` to see which hosts are online',
  ]),
  NO_LEADER: kind(5, 503, [
    'a majority of the voters must be connected to elect a leader',
    'start the offline voters listed by `bzzz roster`; if quorum is permanently lost, run ' +
      '`bzzz roster recover --voters HOST,...`',
  ]),
  // Exit code 6: timeout
  TIMEOUT: kind(6, 504, [
    'no response was received before the timeout',
    'try again; run `bzzz peers` to see which hosts are online',
  ]),
  PEER_UNREACHABLE: kind(6, 504, [
    'the other host is not connected',
    'start the daemon on the other host, or check the network; `bzzz peers` lists the connections',
  ]),
  SESSION_EXPIRED: kind(6, 504, [
    'not enough hosts responded before the session expired',
    showSessionHint('ID'),
  ]),
  // Exit code 7: permission denied
  REFUSED_BY_POLICY: kind(7, 403, [
    'the request is not allowed by the policy of the key or the cluster',
    'run `bzzz key show NAME` to see the signing policy, or `bzzz roster` to list the voters',
  ]),
  NOT_A_MEMBER: kind(7, 403, [
    'only cluster members can perform this operation',
    'run `bzzz invite` on a voter, then `bzzz join INVITATION` on the new host',
  ]),
  NOT_A_VOTER: kind(7, 403, [
    'only voters can perform this operation',
    'run the command on a voter; `bzzz roster` lists the voters',
  ]),
  NOT_A_READER: kind(7, 403, [
    'the content is not encrypted for this host',
    'on a host that is a reader, read the content and store it again with this host in --for',
  ]),
  REMOVED_FROM_ROSTER: kind(7, 403, [
    'the host was removed with `bzzz roster remove` or `bzzz leave`',
    'to rejoin, run `bzzz join INVITATION` with a new invitation',
  ]),
  RECOVERY_UNCONFIRMED: kind(7, 403, [
    'the voters were replaced in a recovery, which must be confirmed on each host',
    'to accept the new voters, run `bzzz roster recover --voters HOST,...` on this host',
  ]),
  APPROVAL_REQUIRED: kind(7, 403, [
    'two hosts must approve each change of the members',
    'run `bzzz roster` to see which hosts can approve it, and with which command',
  ]),
  INVITATION_EXPIRED: kind(7, 403, [
    'invitations expire after one hour unless --ttl is specified',
    'run `bzzz invite` on the same inviting host to create a new invitation',
  ]),
  INVITATION_USED: kind(7, 403, [
    'an invitation can be used only once unless it was created with --hosts',
    'run `bzzz invite` on the same inviting host to create a new invitation; add --hosts N to invite several hosts',
  ]),
  INVITATION_REVOKED: kind(7, 403, [
    'the invitation was revoked with `bzzz invite revoke`',
    'run `bzzz invite` on the same inviting host to create a new invitation',
  ]),
  INVITATION_FOREIGN: kind(7, 403, [
    'an invitation is valid only for the cluster that issued it',
    'run `bzzz invite` on a voter of this cluster to create a new invitation',
  ]),
  WRONG_PASSPHRASE: kind(7, 403, [
    'the file was encrypted with a different passphrase, or one with other white space',
    'check that BZZZ_KEY_PASSPHRASE_FILE points to the correct file',
  ]),
  UNAUTHORISED: kind(7, 403, [
    'the caller does not have permission for this operation',
    'run the command as the same user as the daemon, or as root with `sudo bzzz ...`',
  ]),
  NO_TOKEN: kind(7, 401, [
    'network requests require a valid API token issued by this host',
    'run `bzzz token ls` on the host, and create a new token if this one has expired or was revoked',
  ]),
  // Exit code 8: conflict
  CONFLICT: kind(8, 409, [
    'the request conflicts with the current state',
    'no changes were made; check the current state before you try again',
  ]),
  ALREADY_INITIALISED: kind(8, 409, [
    'a data directory is permanently tied to one cluster',
    'to use another cluster, specify a different directory with --data-dir',
  ]),
  CANCELLED: kind(1, 409, [
    'the requester canceled the request',
    'submit the request again if it is still needed',
  ]),
  // Exit code 130: interrupted
  INTERRUPTED: kind(130, 499, ['the operation was interrupted before it completed', '']),
} as const satisfies Record<string, ErrorKind>;

/** A stable error code. */
export type ErrorCode = keyof typeof ERRORS;

/** The serialized form of an error, used in peer messages and in the control API. */
export interface ErrorShape {
  readonly code: ErrorCode;
  readonly message: string;
  readonly why?: string;
  readonly try?: string;
  readonly details?: ErrorDetails;
}

/** The only error class that components throw to their callers. */
export class BzzzError extends Error {
  override readonly name = 'BzzzError';
  readonly code: ErrorCode;
  readonly why: string | undefined;
  readonly hint: string;
  readonly details: ErrorDetails;

  /**
   * @param message one line that names the invalid input.
   * @param options.why the reason, such as what was found and what was expected.
   * @param options.hint replaces the default hint from the catalogue.
   */
  constructor(
    code: ErrorCode,
    message: string,
    options: { why?: string; hint?: string; details?: ErrorDetails; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? {} : { cause: options.cause });
    this.code = code;
    this.why = options.why;
    const advice = code === 'DISK_FAILED' ? systemAdvice(options.cause) : undefined;
    this.hint = options.hint ?? advice ?? ERRORS[code].hint;
    this.details = options.details ?? {};
  }

  /**
   * The explicit reason if there is one, then the cause, then the catalogue's default. Never empty.
   */
  get reason(): string {
    return this.why ?? describeCause(this) ?? ERRORS[this.code].means;
  }

  get exit(): number {
    return ERRORS[this.code].exit;
  }

  get http(): number {
    return ERRORS[this.code].http;
  }

  /** Returns a copy with additional details. */
  withDetails(details: ErrorDetails): BzzzError {
    const { code, message, why, hint, cause } = this;
    const options = { ...(why === undefined ? {} : { why }), hint, cause };
    return new BzzzError(code, message, { ...options, details: { ...this.details, ...details } });
  }

  toShape(): ErrorShape {
    return {
      code: this.code,
      message: this.message,
      ...(this.why === undefined ? {} : { why: this.why }),
      ...(this.hint === '' ? {} : { try: this.hint }),
      ...(Object.keys(this.details).length === 0 ? {} : { details: this.details }),
    };
  }

  /** Deserializes an error from a peer or the daemon. An unknown code becomes INTERNAL. */
  static fromShape(shape: Omit<ErrorShape, 'code'> & { readonly code: string }): BzzzError {
    return new BzzzError(knownCode(shape.code), shape.message, {
      ...(shape.why === undefined ? {} : { why: shape.why }),
      ...(shape.try === undefined ? {} : { hint: shape.try }),
      ...(shape.details === undefined ? {} : { details: shape.details }),
    });
  }
}

/**
 * Describes the error's cause. Returns undefined if that would repeat the message or show a stack
 * trace.
 */
function describeCause({ cause, message }: BzzzError): string | undefined {
  if (!isError(cause) || cause.message === '') return undefined;
  const text = systemReason(cause, message) ?? cause.message;
  return message.includes(text) || /\n\s+at |^\[/.test(text) ? undefined : text;
}

/** Returns `code`, or `INTERNAL` if this version does not know it. */
export const knownCode = (code: string): ErrorCode =>
  Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'INTERNAL';

/** Formats any thrown value for display, including its reason if it has one. */
export function errorText(thrown: unknown): string {
  if (!isError(thrown)) return String(thrown);
  const why = thrown instanceof BzzzError ? (thrown.why ?? describeCause(thrown)) : undefined;
  const text = systemReason(thrown) ?? thrown.message;
  return why === undefined ? text : `${text}: ${why}`;
}

/** Wraps any thrown value; a `BzzzError` is returned unchanged. */
export const toBzzzError = (thrown: unknown, code: ErrorCode = 'INTERNAL'): BzzzError =>
  thrown instanceof BzzzError ? thrown : new BzzzError(code, errorText(thrown), { cause: thrown });

/** Returns the code of a system error, such as `ENOENT`, or `''` for any other value. */
export const systemCode = (thrown: unknown): string =>
  isError(thrown) && 'code' in thrown ? String(thrown.code) : '';

/** Whether the error reports malformed input rather than a failure of this node. */
export const isBadMessage = (thrown: unknown): thrown is BzzzError =>
  thrown instanceof BzzzError && thrown.code === 'BAD_MESSAGE';

/**
 * The error for content above the size limit.
 * @param what names the content in the message.
 */
export const contentTooLarge = (what = 'content'): BzzzError =>
  new BzzzError('TOO_LARGE', `${what} exceeds the limit of ${sizeText(LIMITS.chunkedBytes)}`, {
    hint: 'store the content elsewhere and store only its digest in bzzz',
  });

/**
 * Throws INTERNAL for a state that only a bug can produce. Assertions stay enabled in production.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new BzzzError('INTERNAL', `assertion failed: ${message}`);
}
