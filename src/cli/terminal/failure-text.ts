/**
 * Formats errors for users, as three lines or as JSON. Pure.
 * @module
 */
import type { BzzzError } from '../../base/errors.ts';
import { visible } from './text.ts';

const oneLine = (text: string): string => visible(text.replaceAll(/\s*\n\s*/g, ' '));

/** The lines `error:`, `why:` with the code in brackets, and `try:`. */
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

/** The same as one JSON document, with every field of docs/cli.md. */
export const failureJson = (error: BzzzError): string =>
  `${JSON.stringify({ error: { details: {}, why: error.reason, ...error.toShape() } })}\n`;
