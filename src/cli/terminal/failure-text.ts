/**
 * Formats a command's error, either as three lines for the terminal or as JSON.
 * @module
 */
import type { BzzzError } from '../../base/errors.ts';
import { visible } from './text.ts';

const oneLine = (text: string): string => visible(text.replaceAll(/\s*\n\s*/g, ' '));

/** Returns the lines `error:`, `why:` (with the code in parentheses) and `try:`. */
export function failureLines(error: BzzzError, colour: boolean): string {
  const why = oneLine(error.reason);
  const word = colour ? '\u001b[31merror:\u001b[0m' : 'error:';
  const hint = oneLine(error.hint === '' ? 'see `bzzz help`' : error.hint);
  const lines = [
    `${word} ${oneLine(error.message)}`,
    `why: ${why} (${error.code})`,
    `try: ${hint}`,
  ];
  return lines.map((line) => `${line}\n`).join('');
}

/** Returns the error as one JSON object, with every field that docs/reference/errors.md documents. */
export const failureJson = (error: BzzzError): string =>
  `${JSON.stringify({ error: { details: {}, why: error.reason, ...error.toShape() } })}\n`;
