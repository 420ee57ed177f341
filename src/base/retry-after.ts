/**
 * The `Retry-After` header (RFC 9110, section 10.2.3).
 * @module
 */
import type { BzzzError } from './errors.ts';

/** The header counts whole seconds, so the server may be ready this much sooner than it says. */
export const RETRY_AFTER_STEP_MS = 1_000;

/** The longest wait on one host's word, if that would also keep a client from the other hosts. */
export const MAX_SHARED_WAIT_MS = 5_000;

/** Returns the seconds after which a refused request may be repeated, or 0 for other errors. */
export function retryAfterSeconds({ code, details: { waitMs } }: BzzzError): number {
  if (typeof waitMs === 'number') return Math.max(1, Math.ceil(waitMs / 1_000));
  return code === 'BUSY' ? 1 : 0;
}

/** Returns the delay that the header asks for in seconds or as a date, or else 0. */
export function retryAfterMs(header: unknown, wallMs: number): number {
  if (typeof header !== 'string') return 0;
  if (/^\d+(\.\d+)?$/.test(header)) return 1_000 * Number(header);
  return header.endsWith(' GMT') ? Math.max(0, Date.parse(header) - wallMs) || 0 : 0;
}
