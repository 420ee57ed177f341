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

/** @throws BAD_REQUEST if a header asks for a feature of Vault that bzzz lacks. */
export function checkVaultHeaders(c: Context): void {
  // Without namespaces, tenants would share each key of the same name.
  for (const name of ['X-Vault-Namespace', 'X-Vault-MFA']) {
    if (/^(?:root)?\/?$/.test(c.req.header(name) ?? '')) continue;
    throw new BzzzError('BAD_REQUEST', `the header ${name} is not supported`, {
      hint: 'omit -namespace and -mfa, and unset VAULT_NAMESPACE and VAULT_MFA',
    });
  }
  if (/^(0+[smh]?)?$/.test(c.req.header('x-vault-wrap-ttl') ?? '')) return;
  throw new BzzzError('BAD_REQUEST', 'response wrapping is not supported', {
    why: 'the request has the header X-Vault-Wrap-TTL, and its response would not be wrapped',
    hint: 'omit -wrap-ttl, and unset VAULT_WRAP_TTL',
  });
}

export function envelope(mount: 'transit' | 'token', data: object): object {
  return {
    request_id: randomUUID(),
    lease_id: '',
    renewable: false,
    lease_duration: 0,
    data,
    wrap_info: null,
    warnings: null,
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
