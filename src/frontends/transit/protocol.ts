/**
 * The conventions that all of Vault's routes share: request headers, the response envelope, and
 * the format and status of errors.
 * @module
 */

import { randomUUID } from 'node:crypto';
import type { Context } from 'hono';
import { errorLine } from '../../base/error-line.ts';
import { BzzzError } from '../../base/errors.ts';

export const READ = ['GET', 'HEAD'];
export const WRITE = ['PUT', 'POST'];

/** @throws BAD_REQUEST if the client wants a single-use token in place of the response. */
export function refuseWrapping(c: Context): void {
  if (/^(0+[smh]?)?$/.test(c.req.header('x-vault-wrap-ttl') ?? '')) return;
  throw new BzzzError('BAD_REQUEST', 'response wrapping is not supported', {
    why: 'the request has the header X-Vault-Wrap-TTL, and its response would not be wrapped',
    hint: 'omit -wrap-ttl, and unset VAULT_WRAP_TTL',
  });
}

/** Vault's community edition ignores these too. */
const IGNORED_HEADERS = ['X-Vault-Namespace', 'X-Vault-MFA'];

export function envelope(c: Context, mount: 'transit' | 'token', data: object): object {
  const ignored = IGNORED_HEADERS.filter((name) => c.req.header(name));
  const all = ignored.map((name) => `the header ${name} was ignored`);
  return {
    request_id: randomUUID(),
    lease_id: '',
    renewable: false,
    lease_duration: 0,
    data,
    wrap_info: null,
    warnings: all.length === 0 ? null : all,
    auth: null,
    mount_type: mount,
  };
}

/** Vault's clients never retry after 403, so a temporary refusal must not have that status. */
export const transitStatus = ({ http, details }: BzzzError): number =>
  http === 403 && typeof details.waitMs === 'number' ? 503 : http;

export function transitError(error: BzzzError): string {
  const { sessionId } = error.details;
  return errorLine(error) + (typeof sessionId === 'string' ? ` (session ${sessionId})` : '');
}
