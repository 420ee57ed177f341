/**
 * Stores the web UI's API token in `sessionStorage`, so that it stays within one tab. `bzzz ui`
 * opens the page with a one-time code in the URL fragment, which is exchanged for a token. When a
 * daemon serves the page itself, the user enters a token.
 * @module
 */

import { bearerOf, parseToken, tokenWords } from '../base/token-text.ts';
import { SERVER_META } from '../client/local-approvals.ts';
import { isRoute } from './route.ts';

const KEY = 'token';

/**
 * Returns the token for this tab, or undefined if it has none.
 * @throws if the one-time code is rejected and the tab has no token.
 */
export async function loadToken(): Promise<string | undefined> {
  const stored = sessionStorage.getItem(KEY) ?? undefined;
  if (isRoute(location.hash)) return stored;
  const code = location.hash.slice(1);
  // Remove the code from the browser history.
  history.replaceState(null, '', location.pathname);
  if (!isLocalServer()) return stored;
  const answer = await fetch('/session', { method: 'POST', body: code });
  if (answer.ok) return saveToken(await answer.text());
  if (stored !== undefined) return stored;
  throw new Error('This URL has already been used or has expired.');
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

const serverKind = (): string | undefined =>
  document.querySelector<HTMLMetaElement>(`meta[name=${SERVER_META}]`)?.content;

/** Whether `bzzz ui` serves this page. It accepts only the token that it issued to one tab. */
export const isLocalServer = (): boolean => serverKind() !== undefined;

/** Whether `bzzz ui` serves this page for a user who is logged in. */
export const isLocalLogin = (): boolean => serverKind() === 'login';

/** Whether the page's server can read the audit logs of several hosts. */
export const readsAllLogs = (): boolean => isLocalLogin() || serverKind() === 'tokens';

export const storedBearer = (): string => bearerOf(parseToken(sessionStorage.getItem(KEY) ?? ''));

/** Deletes the stored token. */
export const clearToken = (): void => sessionStorage.removeItem(KEY);
