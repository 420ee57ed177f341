/**
 * Decides which stage of its life an API token is in, and so when its expiry is reported. Pure.
 * @module
 */
import { D } from '../base/setting.ts';
import { MAX_NOTICE_MS } from '../base/token-text.ts';
import type { TokenInfo } from './token-store.ts';

export const TOKEN_STATUSES = ['active', 'expiring', 'rotated', 'suspended', 'expired'] as const;
export type TokenStatus = (typeof TOKEN_STATUSES)[number];

/** Long enough to span a weekend. */
const MIN_NOTICE_MS = 2 * D;
/** A token with at most this lifetime is meant to expire, and gets no notice. */
const SHORT_LIFETIME_MS = D;

const lifetimeMs = ({ createdMs, expiresMs }: TokenInfo): number => expiresMs - createdMs;

/** How long before its expiry a token is reported: a third of its lifetime, within limits. */
function noticeMs(token: TokenInfo): number {
  if (lifetimeMs(token) <= SHORT_LIFETIME_MS) return 0;
  return Math.min(MAX_NOTICE_MS, Math.max(MIN_NOTICE_MS, lifetimeMs(token) / 3));
}

export function tokenStatus(token: TokenInfo, wallMs: number): TokenStatus {
  if (wallMs >= token.expiresMs) return 'expired';
  if (token.isSuspended) return 'suspended';
  if (token.successor !== undefined) return 'rotated';
  return token.expiresMs - wallMs <= noticeMs(token) ? 'expiring' : 'active';
}

/**
 * Returns the tokens in a stage that the host's operator should hear about. A token whose notice
 * covers its whole life is reported only after its first use, and not as soon as it is created.
 */
export const dueTokens = (
  tokens: readonly TokenInfo[],
  status: 'expiring' | 'expired',
  wallMs: number,
): readonly TokenInfo[] =>
  tokens.filter(
    (token) =>
      tokenStatus(token, wallMs) === status &&
      token.successor === undefined &&
      !token.isSuspended &&
      noticeMs(token) > 0 &&
      (token.usedMs !== null || noticeMs(token) < lifetimeMs(token)),
  );
