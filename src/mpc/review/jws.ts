/**
 * Shows a JSON Web Signature to the approving operator, with every header parameter and claim.
 * @module
 */
import { quoted, quoteIfOdd } from '../../base/escape.ts';
import type { MessageInput } from '../formats/types.ts';
import { contentRows, type Detail, listRow, timeText } from './detail.ts';

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
const TIME_CLAIMS: ReadonlySet<string> = new Set(['exp', 'nbf', 'iat']);

const stringOf = (token: string): string => String(JSON.parse(token));

/**
 * Formats the members of a valid JSON object, one per line. It works on tokens, because
 * `JSON.parse` rounds large numbers and drops duplicate names in nested objects.
 */
function memberLines(json: string): readonly string[] {
  const members: string[][] = [[]];
  let depth = 0;
  for (const token of (json.match(TOKEN) ?? []).slice(1, -1)) {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token === ',' && depth === 0) members.push([]);
    else members.at(-1)?.push(token);
  }
  return members.flatMap(([first, , ...tokens]) => {
    if (first === undefined) return [];
    const name = stringOf(first);
    const value = tokens.map((one) => (one.startsWith('"') ? quoted(stringOf(one)) : one)).join('');
    const isTime = TIME_CLAIMS.has(name) && !Number.isNaN(Number(value));
    const time = isTime ? ` = ${timeText(Number(value) * 1_000)}` : '';
    return `${quoteIfOdd(name)}: ${value}${time}`;
  });
}

/**
 * Returns the rows for a message that has already been parsed as a JWS. That parser is strict, so a
 * header or payload that starts with `{` is a valid JSON object.
 */
export function jwsDetails({ message }: MessageInput): readonly Detail[] {
  const [header = '', payload = ''] = Buffer.from(message)
    .toString()
    .split('.')
    .map((part) => Buffer.from(part, 'base64url').toString());
  const content = payload.trimStart().startsWith('{')
    ? [listRow('claims', memberLines(payload))]
    : contentRows(Buffer.from(payload));
  return [listRow('header', memberLines(header)), ...content];
}
