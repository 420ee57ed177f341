/**
 * Stores the web UI's API token in `sessionStorage`, so that it stays within one tab. `bzzz ui`
 * opens the page with a one-time code in the URL fragment, which is exchanged for a token. When a
 * daemon serves the page itself, the user enters a token.
 * @module
 */

import { bearerOf, parseToken, tokenWords } from '../base/token-text.ts';
import { LOGIN_HEADER } from '../client/local-approvals.ts';
import { isRoute } from './route.ts';

const KEY = 'token';

/**
 * Returns the token for this tab, or undefined if the user has to enter one.
 * @throws if the one-time code is rejected and the tab has no token.
 */
export async function loadToken(): Promise<string | undefined> {
  const stored = sessionStorage.getItem(KEY) ?? undefined;
  if (isRoute(location.hash)) return stored;
  const code = location.hash.slice(1);
  // Remove the code from the browser history.
  history.replaceState(null, '', location.pathname);
  const answer = await fetch('/session', { method: 'POST', body: code });
  if (answer.ok) {
    sessionStorage.setItem(LOGIN_HEADER, String(answer.headers.has(LOGIN_HEADER)));
    return saveToken(await answer.text());
  }
  // A daemon has no `/session`, and responds with another status.
  if (stored !== undefined || answer.status !== 403) return stored;
  throw new Error(
    'This URL has already been used or has expired. Run bzzz ui again for a new one.',
  );
}

/**
 * Validates and stores a token.
 * @throws BAD_REQUEST if it is malformed.
 */
export function saveToken(pasted: string): string {
  const token = tokenWords(pasted).join(' ');
  parseToken(token);
  sessionStorage.setItem(KEY, token);
  return token;
}

/** Whether `bzzz ui` serves this page for a user who is logged in. */
export const isLocalLogin = (): boolean => sessionStorage.getItem(LOGIN_HEADER) === 'true';

export const storedBearer = (): string => bearerOf(parseToken(sessionStorage.getItem(KEY) ?? ''));

/** Deletes the stored token. */
export const clearToken = (): void => sessionStorage.removeItem(KEY);
