/**
 * Removes what mail, chat programs and terminals add to a pasted value: line breaks, reply markers,
 * quotes, Markdown, invisible characters and final punctuation. Use it only for values that are
 * verified afterward, by a checksum, a signature or a key. Never use it for a passphrase.
 * @module
 */

/** No value contains one of these characters. */
const MARKS = /[\s<>"'`‘’‚“”„«»‹›*]/g;
/** The lookbehind keeps the search linear. */
const OUTER_MARKS = new RegExp(`^${MARKS.source}+|(?<!${MARKS.source})${MARKS.source}+$`, 'g');
const CODE_FENCE = /^[\s>]*(?:`{3,}|~{3,})[a-z]{0,12}\s*$/;
/**
 * Controls that reorder text are kept, so that the caller rejects them. Without them, a host name or
 * an address would differ from the one on the screen.
 */
const INVISIBLE = /(?![\u202b\u202e\u2067]|(?<=\S)[\u061c\u200f]\S)\p{Cf}/gu;
const MAX_WRAPPED_LINES = 256;
/** The search for the end of a value is quadratic, so it gives up after this many characters. */
const MAX_SEARCHED = 1_000_000;

/** Returns one cleaned line for each line of the text, so that errors can give line numbers. */
export const pastedLines = (text: string): readonly string[] =>
  text
    .replaceAll(INVISIBLE, '')
    .replaceAll(/[\u2010\u2011]/g, '-')
    .split(/\r\n?|\n/)
    .map((line) =>
      CODE_FENCE.test(line) ? '' : line.replaceAll(OUTER_MARKS, '').replaceAll(/\s+/g, ' '),
    );

/** Returns the only value in a text. */
export const pastedValue = (text: string): string =>
  pastedLines(text)
    .join('')
    .replaceAll(MARKS, '')
    .replaceAll(/^[([]|[)\].,:!?]{1,3}$/g, '');

/**
 * Joins the lines of each wrapped value in a list. Its further lines become empty, and lines that
 * form no value are left for the caller to reject.
 * @param start matches the first line of a value.
 * @param read returns the value that consists of exactly these lines, if there is one.
 */
export function unwrapLines(
  lines: readonly string[],
  start: RegExp,
  read: (wrapped: string) => string | undefined,
): readonly string[] {
  const result = [...lines];
  let searched = 0;
  for (const [first, line] of lines.entries()) {
    if (!start.test(line)) continue;
    const limit = Math.min(lines.length, first + MAX_WRAPPED_LINES);
    let end = first + 1;
    while (end < limit && !start.test(lines[end] ?? '')) end++;
    for (; end > first; end--) {
      const wrapped = lines.slice(first, end).join('\n');
      searched += wrapped.length;
      if (searched > MAX_SEARCHED) return result;
      const value = read(wrapped);
      if (value === undefined) continue;
      result.fill('', first, end)[first] = value;
      break;
    }
  }
  return result;
}
