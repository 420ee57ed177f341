/**
 * Parses JSON that a user wrote. Some errors of `JSON.parse` quote the input, which may be secret.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { BzzzError, type ErrorCode } from './errors.ts';

const HINT = 'correct the JSON';

/** The messages of V8 that have a position. Those that quote the input have none. */
const POSITIONED = /^([^"]*?)(?: in JSON)? at position \d+ \(line (\d+) column (\d+)\)$/;

/** Describes an error of `JSON.parse` without quoting the input. */
export function jsonProblem(thrown: unknown): string {
  const { message } = thrown as SyntaxError;
  const [, problem, line, column] = POSITIONED.exec(message) ?? [];
  if (problem !== undefined)
    return `line ${line}, column ${column}: ${problem.replace(/^./, (first) => first.toLowerCase())}`;
  return message === 'Unexpected end of JSON input'
    ? 'unexpected end of input'
    : 'expected a value; look for a trailing comma, a comment, a code fence, NaN or other text without double quotes';
}

/**
 * Parses JSON. Decode a user's file with `fileText` first.
 * @param what names the input in the error, such as `request body` or a file name.
 * @throws `code`.
 */
export function parseJsonText(
  text: string,
  what: string,
  code: ErrorCode = 'BAD_USAGE',
  hint = HINT,
): unknown {
  try {
    return JSON.parse(text);
  } catch (thrown) {
    throw new BzzzError(code, `${what} is not valid JSON: ${jsonProblem(thrown)}`, { hint });
  }
}

/**
 * Parses the JSON of an API request, which must be UTF-8.
 * @throws BAD_REQUEST.
 */
export function parseJsonBytes(bytes: Uint8Array, what: string, hint = HINT): unknown {
  if (isUtf8(bytes))
    return parseJsonText(new TextDecoder().decode(bytes), what, 'BAD_REQUEST', hint);
  throw new BzzzError('BAD_REQUEST', `${what} is not valid JSON: it is not UTF-8 text`, {
    hint: 'encode the JSON as UTF-8',
  });
}
