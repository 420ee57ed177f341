/**
 * Describes this host's API tokens that expire soon or have expired, for `bzzz status`,
 * `bzzz doctor` and the webhook. Pure.
 * @module
 */

import { dueTokens } from '../auth/token-lifecycle.ts';
import { mayDecrypt, type TokenInfo } from '../auth/token-store.ts';
import { durationText } from '../base/duration-text.ts';
import { MAX_NOTICE_MS } from '../base/token-text.ts';
import { run, type Warning, warning } from '../base/warning.ts';
import { listNames } from './risk-text.ts';

/** @param tokens at least one, ordered by expiry, and either all expired or all unexpired. */
export function expiryText(tokens: readonly TokenInfo[], wallMs: number): string {
  const leftMs = (tokens[0]?.expiresMs ?? wallMs) - wallMs;
  const when = leftMs > 0 ? `in ${durationText(leftMs)}` : `${durationText(-leftMs)} ago`;
  const names = listNames(tokens);
  if (tokens.length === 1)
    return `the API token ${names} ${leftMs > 0 ? 'expires' : 'expired'} ${when}`;
  const verb = leftMs > 0 ? 'expire soon' : 'have expired';
  return `${tokens.length} API tokens (${names}) ${verb}, the first ${when}`;
}

/** The name to put in a suggested command. */
export const nameOrPlaceholder = ([first, ...others]: readonly TokenInfo[]): string =>
  first === undefined || others.length > 0 ? 'NAME' : first.name;

/**
 * Whether a decryption token is in use and expires soon. A program such as Vault may need its token
 * only when it restarts, so this is a finding of `doctor` whatever the token's lifetime.
 */
const isUrgent = (token: TokenInfo, wallMs: number): boolean =>
  mayDecrypt(token) &&
  token.usedMs !== null &&
  token.successor === undefined &&
  token.expiresMs > wallMs &&
  token.expiresMs - wallMs <= MAX_NOTICE_MS;

export const decryptionTokenWarnings = (
  tokens: readonly TokenInfo[],
  wallMs: number,
): readonly Warning[] =>
  tokens
    .filter((token) => isUrgent(token, wallMs))
    .map(({ name, expiresMs }) =>
      warning(
        'decryption-token',
        `the decryption token ${name} expires in ${durationText(expiresMs - wallMs)}`,
        run(`bzzz token rotate ${name}`),
      ),
    );

/** Covers the other tokens. They are notes, so that they do not change the exit code of `doctor`. */
export function tokenNotes(tokens: readonly TokenInfo[], wallMs: number): readonly Warning[] {
  const others = tokens.filter((token) => !isUrgent(token, wallMs));
  return (['expiring', 'expired'] as const).flatMap((status) => {
    const due = dueTokens(others, status, wallMs);
    if (due.length === 0) return [];
    const name = nameOrPlaceholder(due);
    return warning(
      `token-${status}`,
      expiryText(due, wallMs),
      run(
        `bzzz token rotate ${name}`,
        `, or \`bzzz token revoke ${name}\` if it is no longer needed`,
      ),
    );
  });
}
