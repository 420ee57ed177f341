/**
 * Formats the details of a pending approval: the decoded fields of a message, or of a key change.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import type { Detail } from '../../../mpc/review/detail.ts';
import { visible, widthOf } from '../../terminal/text.ts';

/** Wrapping breaks words that are longer than this. A SHA-256 hash stays intact. */
const LONGEST_WORD = 80;
/** Lists show a request's details only if they are shorter than this, in characters. */
const LISTED_CHARACTERS = 8_192;

/**
 * Wraps a value. If the terminal wrapped it instead, the continuation would start at the left
 * margin and could imitate another field. Values without spaces, such as hashes, cannot do that and
 * are left intact for copying.
 */
function wrap(value: string, width: number): readonly string[] {
  if (!value.includes(' ') || widthOf(value) <= width) return [value];
  const lines: string[] = [];
  let [line, used] = ['', 0];
  // Break between words where possible.
  for (const word of value.split(/(?<= )/)) {
    for (const part of widthOf(word) > LONGEST_WORD ? word : [word]) {
      if (used > 0 && used + widthOf(part.trimEnd() || part) > width) {
        lines.push(line);
        [line, used] = ['', 0];
      }
      line += part;
      used += widthOf(part);
    }
  }
  return [...lines, line];
}

/**
 * Formats details in two columns: names on the left, and one value per line on the right.
 * Continuation lines start with `+`.
 */
export function detailsText(details: readonly Detail[], columns: number, indent = '  '): string {
  const width = Math.max(0, ...details.map(({ name }) => name.length)) + 2;
  const available = Math.max(8, columns - indent.length - width - 2);
  const lines = details.flatMap(({ name, values }) =>
    values
      .flatMap((value) =>
        wrap(visible(value), available).map((part, i) => (i > 0 ? `+ ${part}` : part)),
      )
      .map((line, i) => `${indent}${(i === 0 ? visible(name) : '').padEnd(width)}${line}\n`),
  );
  return lines.join('');
}

/**
 * Formats details for a list. If they are too long, prints the command that shows them instead,
 * because a partial view could mislead.
 */
export function listedDetailsText(details: readonly Detail[], columns: number, id: string): string {
  const text = detailsText(details, columns);
  if (text.length <= LISTED_CHARACTERS) return text;
  const lines = counted(text.split('\n').length - 1, 'line');
  return `  ${lines} of details omitted; to see them, run: bzzz session show ${id}\n`;
}
