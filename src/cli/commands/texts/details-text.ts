/**
 * Fetches and formats the details of a request that waits for approval.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { escapeText } from '../../../base/escape.ts';
import type { ReviewDocument } from '../../../mpc/api/documents.ts';
import { type Detail, row } from '../../../mpc/review/detail.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { visible, widthOf } from '../../terminal/text.ts';

/** Longer words are broken when a value is wrapped; a SHA-256 hash is not. */
const LONGEST_WORD = 80;
/** Lists show a request's details only if they are shorter than this, in characters. */
const LISTED_CHARACTERS = 8_192;

/** The decoded message of the running session of a signing request. */
export const fetchReview = (client: ControlClient, id: string): Promise<ReviewDocument> =>
  client.call<ReviewDocument>('GET', `/v1/sessions/${encodeURIComponent(id)}/review`);

/**
 * The details of a signing request, or a warning if the daemon does not give them: the token lacks
 * the `approve` scope, the session has just ended, or the daemon is an earlier version.
 */
export async function fetchDetails(client: ControlClient, id: string): Promise<readonly Detail[]> {
  try {
    return (await fetchReview(client, id)).details;
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code !== 'UNAUTHORISED' && code !== 'NOT_FOUND' && code !== 'CONFLICT') throw thrown;
    return [row('warning', `the decoded message is not available: ${escapeText(message)}`)];
  }
}

/** The details of several signing requests, by session ID. */
export async function fetchAllDetails(
  client: ControlClient,
  ids: readonly string[],
): Promise<ReadonlyMap<string, readonly Detail[]>> {
  const all = new Map<string, readonly Detail[]>();
  for (const id of ids) all.set(id, await fetchDetails(client, id));
  return all;
}

/**
 * Wraps a value, so that the terminal does not continue it at the left margin, where it could pass
 * for a row. Hashes and other values without spaces cannot, and stay whole for copying.
 */
function wrap(value: string, width: number): readonly string[] {
  if (!value.includes(' ') || widthOf(value) <= width) return [value];
  const lines: string[] = [];
  let [line, used] = ['', 0];
  // Words stay whole where they fit.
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

/** Names on the left and one value per line. Continuation lines start with `+`. */
export function detailsText(details: readonly Detail[], columns: number, indent = '  '): string {
  const width = Math.max(0, ...details.map(({ name }) => name.length)) + 2;
  const room = Math.max(8, columns - indent.length - width - 2);
  const lines = details.flatMap(({ name, values }) =>
    values
      .flatMap((value) => wrap(visible(value), room).map((part, i) => (i > 0 ? `+ ${part}` : part)))
      .map((line, i) => `${indent}${(i === 0 ? visible(name) : '').padEnd(width)}${line}\n`),
  );
  return lines.join('');
}

/** For lists: all details, or none and the command that shows them. Never a part. */
export function listedDetailsText(details: readonly Detail[], columns: number, id: string): string {
  const text = detailsText(details, columns);
  if (text.length <= LISTED_CHARACTERS) return text;
  const lines = counted(text.split('\n').length - 1, 'line');
  return `  ${lines} of details, too many for this list: bzzz session show ${id}\n`;
}
