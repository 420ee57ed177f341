/**
 * The response header with which a daemon tells a client that its API token is about to stop
 * working:
 *
 * ```
 * X-Bzzz-Token-Notice: expiring; name=ci; expires=2027-03-01T12:00:00.000Z
 * ```
 *
 * The first word is `rotated` if a new secret has replaced the one that the client sent.
 * @module
 */

export const TOKEN_NOTICE_HEADER = 'x-bzzz-token-notice';

export interface TokenNotice {
  readonly status: 'expiring' | 'rotated';
  readonly name: string;
  /** When the secret stops working, in ISO 8601. */
  readonly expiresAt: string;
}

export const formatTokenNotice = ({ status, name, expiresAt }: TokenNotice): string =>
  `${status}; name=${name}; expires=${expiresAt}`;

const NOTICE = /^(expiring|rotated); name=([\w.-]{1,64}); expires=([\dTZ:.-]{20,27})(?:;|$)/;

/** Returns undefined for a malformed header. */
export function parseTokenNotice(header: string): TokenNotice | undefined {
  const [, status, name = '', expiresAt = ''] = NOTICE.exec(header) ?? [];
  return status === 'expiring' || status === 'rotated' ? { status, name, expiresAt } : undefined;
}
