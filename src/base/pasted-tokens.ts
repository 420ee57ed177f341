/**
 * Finds API tokens and login files in pasted text. This file also runs in browsers.
 * @module
 */
import { pastedLines, pastedValue, unwrapLines } from './pasted.ts';

/** The addresses have no checksum, so wrapped lines are joined only if each has one port. */
const WHOLE =
  /^bzzz-(?:token1\.[^=]+=\.(?:(?:[\w.-]+|\[[^\]]+\]):\d{1,5}(?:,(?!$)|$))+|login1\.[\w-]{43}\.[\w-]+)$/;

/**
 * Returns the tokens and login files in pasted text, and any other words for the caller to reject.
 * Lines that begin with `#` are comments.
 */
export function pastedTokens(text: string): readonly string[] {
  const words = pastedLines(text).flatMap((line) => (line.startsWith('#') ? [] : line.split(' ')));
  const read = (wrapped: string): string | undefined => WHOLE.exec(pastedValue(wrapped))?.[0];
  return unwrapLines(words, /^\W*bzzz-(?:token|login)1/, read).filter((word) => word !== '');
}
