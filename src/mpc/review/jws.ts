/**
 * Shows a JSON Web Signature to the approver, with every header parameter and claim.
 * @module
 */
import { quoted, quoteIfOdd } from '../../base/escape.ts';
import { membersOf } from '../../formats/jws.ts';
import type { MessageInput } from '../../formats/types.ts';
import { contentRows, type Detail, listRow, timeText } from './detail.ts';

const TIME_CLAIMS: ReadonlySet<string> = new Set(['exp', 'nbf', 'iat']);

const stringOf = (token: string): string => String(JSON.parse(token));

/** Formats the members of a valid JSON object, one per line, with numbers as they were written. */
function memberLines(json: string): readonly string[] {
  return membersOf(json).map(([name, tokens]) => {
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
