/**
 * Formats the JSON bodies of error responses, and the envelope around results on UCXI routes. UCXI
 * is the part of the API that reads and writes records at `ucxl://` addresses.
 * @module
 */

import { challengeFor } from '../../auth/listener/authorization.ts';
import type { Grant } from '../../auth/scope.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import { retryAfterSeconds } from '../../base/retry-after.ts';

export interface ErrorContext {
  readonly path: string;
  readonly requestId: string;
  /** Wall-clock time in ms. */
  readonly wallMs: number;
  /** Whether the route uses the UCXI envelope. */
  readonly ucxi: boolean;
}

/** Returns `UCXL-404-NOT_FOUND` on UCXI routes and `NOT_FOUND` elsewhere. */
const codeOf = (error: BzzzError, ucxi: boolean): string =>
  ucxi ? `UCXL-${error.http}-${error.code}` : error.code;

/**
 * The body of an error response. If the error has a cause, only the cause's message is included.
 * Stack traces and the details of library errors go to the log only.
 */
export function errorBody(error: BzzzError, at: ErrorContext): { error: object } {
  const { try: hint, details } = error.toShape();
  const cause = error.cause instanceof Error ? error.cause.message : undefined;
  return {
    error: {
      code: codeOf(error, at.ucxi),
      message: error.message,
      ...(details === undefined ? {} : { details }),
      source: at.ucxi ? 'ucxl' : 'control',
      path: at.path,
      request_id: at.requestId,
      timestamp: new Date(at.wallMs).toISOString(),
      ...(cause === undefined || cause === error.message ? {} : { cause }),
      why: error.reason,
      ...(hint === undefined ? {} : { try: hint }),
    },
  };
}

/** Logs server errors as warnings, except for unauthenticated clients, which could fill the log. */
export function logError(log: Logger, grant: Grant, error: BzzzError, at: ErrorContext): void {
  const fields = { path: at.path, requestId: at.requestId, err: error };
  if (error.http >= 500 && grant !== 'anyone')
    log.warn({ ...fields, hint: error.hint }, `request failed: ${error.message}`);
  else log.debug(fields, 'request rejected');
}

/**
 * The headers that an error's status requires (RFC 9110, sections 11.6.1 and 10.2.3).
 * @param authorization the request's `Authorization` header.
 */
export function errorHeaders(
  error: BzzzError,
  authorization: string | undefined,
): Record<string, string> {
  if (error.http === 401) return { 'www-authenticate': challengeFor(authorization) };
  const seconds = retryAfterSeconds(error);
  return seconds === 0 ? {} : { 'retry-after': String(seconds) };
}

/** Wraps a result in the UCXI envelope. */
export function ucxiEnvelope(
  data: unknown,
  status: number,
  at: Pick<ErrorContext, 'requestId' | 'wallMs'>,
): { response: object } {
  return {
    response: {
      code: status === 201 ? 'UCXL-201-CREATED' : 'UCXL-200-OK',
      message: status === 201 ? 'created' : 'ok',
      data,
      request_id: at.requestId,
      timestamp: new Date(at.wallMs).toISOString(),
    },
  };
}
