/**
 * The JSON documents around errors, and around results of the routes that speak UCXI. Pure.
 * @module
 */

import { challengeFor } from '../../auth/listener/authorization.ts';
import type { BzzzError } from '../../base/errors.ts';

/** Where and when a request failed. */
export interface FailureContext {
  readonly path: string;
  readonly requestId: string;
  /** Wall clock in ms. */
  readonly wallMs: number;
  /** Whether the route speaks UCXI, as those of records do. */
  readonly ucxi: boolean;
}

/** `UCXL-404-NOT_FOUND` for the routes of records, `NOT_FOUND` elsewhere. */
const codeOf = (error: BzzzError, ucxi: boolean): string =>
  ucxi ? `UCXL-${error.http}-${error.code}` : error.code;

/**
 * The document of an error. It contains only the message of the error's cause. Stacks and details
 * of other libraries' errors go to the log only.
 */
export function failureDocument(error: BzzzError, at: FailureContext): { error: object } {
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

/**
 * The headers that the status of an error calls for (RFC 9110, sections 11.6.1 and 10.2.3).
 * @param authorization that header of the request.
 */
export function failureHeaders(
  { http, code, details }: BzzzError,
  authorization: string | undefined,
): Record<string, string> {
  if (http === 401) return { 'www-authenticate': challengeFor(authorization) };
  if (code !== 'BUSY') return {};
  const waitMs = typeof details.waitMs === 'number' ? details.waitMs : 0;
  return { 'retry-after': String(Math.max(1, Math.ceil(waitMs / 1_000))) };
}

/** Wraps a result in the UCXI envelope. */
export function ucxiDocument(
  data: unknown,
  status: number,
  at: Pick<FailureContext, 'requestId' | 'wallMs'>,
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
