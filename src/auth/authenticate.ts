/**
 * Finds the grant of a bearer token, which is either a host token or a user's login token.
 * @module
 */
import type { Logins } from './logins.ts';
import type { TokenGrant } from './scope.ts';
import type { TokenStore } from './token-store.ts';

/**
 * Returns undefined if the token is invalid.
 * @param queuedBy the token ids of the program that queued a write which the caller only delivers.
 * That program must be allowed the write too. A user's client delivers only its own login's writes.
 * @throws the errors of `TokenStore.check`.
 */
export function authenticate(
  { tokens, logins }: { readonly tokens: TokenStore; readonly logins: Logins },
  bearer: string,
  queuedBy: readonly string[],
): TokenGrant | undefined {
  const grant = logins.check(bearer) ?? tokens.check(bearer);
  return grant && { ...grant, queuedBy: tokens.rightsOf(queuedBy) };
}
