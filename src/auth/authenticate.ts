/**
 * Finds the grant of a bearer token, which is either a host token or a user's login token.
 * @module
 */
import { LOGIN_NAME } from '../access/types.ts';
import type { Logins } from './logins.ts';
import type { TokenGrant } from './scope.ts';
import type { TokenStore } from './token-store.ts';

const USER_PREFIX = 'user:';

/**
 * Returns undefined if the token is invalid.
 * @param queuedBy the token ids, or `user:NAME`, of the program that queued a write which the caller
 * only delivers. That program must be allowed the write too, so the claim can only reduce rights.
 * @throws the errors of `TokenStore.check` and `Logins.rightsOfUser`.
 */
export function authenticate(
  { tokens, logins }: { readonly tokens: TokenStore; readonly logins: Logins },
  bearer: string,
  queuedBy: readonly string[],
): TokenGrant | undefined {
  const grant = logins.check(bearer) ?? tokens.check(bearer);
  if (grant === undefined) return undefined;
  const user = queuedBy.find((one) => one.startsWith(USER_PREFIX))?.slice(USER_PREFIX.length) ?? '';
  const author = LOGIN_NAME.test(user) ? logins.rightsOfUser(user) : tokens.rightsOf(queuedBy);
  return { ...grant, queuedBy: author };
}
