/**
 * Stores the web UI's API token in `sessionStorage`, so that it stays within one tab. `bzzz ui`
 * opens the page with a one-time code in the URL fragment, which is exchanged for a token. When a
 * daemon serves the page itself, the user enters a token.
 * @module
 */
import { parseToken } from '../base/token-text.ts';

const KEY = 'token';

/** Returns the token for this tab, or undefined if the user has to enter one. */
export async function loadToken(): Promise<string | undefined> {
  const code = location.hash.slice(1);
  if (code === '') return sessionStorage.getItem(KEY) ?? undefined;
  // Remove the code from the browser history.
  history.replaceState(null, '', location.pathname);
  const answer = await fetch('/session', { method: 'POST', body: code });
  if (!answer.ok) return sessionStorage.getItem(KEY) ?? undefined;
  return saveToken(await answer.text());
}

/**
 * Validates and stores a token.
 * @throws BAD_REQUEST if it is malformed.
 */
export function saveToken(token: string): string {
  parseToken(token);
  sessionStorage.setItem(KEY, token.trim());
  return token.trim();
}

/** Deletes the stored token. */
export const clearToken = (): void => sessionStorage.removeItem(KEY);
