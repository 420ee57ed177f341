/**
 * Text helpers for the one-line summaries of parsed messages. They sanitize untrusted text so that
 * it cannot change how a line looks: they remove control characters and bidirectional overrides,
 * and limit the length.
 * @module
 */

/** Maximum length of an untrusted string and of a summary, in characters. */
const MAX_TEXT = 200;

/**
 * Truncates to `max` code points, with an ellipsis. The cost does not depend on the input's length.
 */
export function cut(text: string, most: number): string {
  if (text.length <= most) return text;
  const characters = [...text.slice(0, 2 * most + 2)];
  return characters.length > most ? `${characters.slice(0, most - 1).join('')}…` : text;
}

/** Sanitizes free text, such as a commit subject. Removes invisible characters. */
export const prose = (text: string, most: number = MAX_TEXT): string =>
  cut(
    text
      .slice(0, 8 * most)
      .replaceAll(/\s+/g, ' ')
      .replaceAll(/\p{C}/gu, '')
      .trim(),
    most,
  );

/**
 * Sanitizes a name that rules compare, such as a user name. Invisible characters become `�`, which
 * no rule can contain, so that `ro\u200bot` does not match `root`.
 */
export const name = (text: string): string =>
  cut(text.slice(0, 4 * MAX_TEXT).replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, '\ufffd'), MAX_TEXT);

/** Puts text in double quotes, replacing any inside it so that it cannot close them. */
export const quote = (text: string, most: number): string =>
  `"${cut(text, most).replaceAll('"', "'")}"`;

const PLAIN_WORD = /^[\p{L}\p{N}_.@:*/+=%~?&#-]+$/u;

/**
 * Formats a name for use in a sentence. Quotes it if spaces or commas could make it look like
 * several words.
 */
export const word = (text: string, most: number): string =>
  PLAIN_WORD.test(text) ? cut(text, most) : quote(text, most);

/** Formats a list, shortening it if needed: `root, deploy and 3 more`. */
export function list(names: readonly string[], most = 80): string {
  const shown: string[] = [];
  let length = 0;
  for (const one of names) {
    const short = word(one, most / 2);
    length += short.length + 2;
    if (length > most && shown.length > 0) break;
    shown.push(short);
  }
  const more = names.length - shown.length;
  return more === 0 ? shown.join(', ') : `${shown.join(', ')} and ${more} more`;
}

/**
 * Lists all names if they fit, and otherwise only their number. A partial list could hide `root`.
 */
export function listOrCount(names: readonly string[], plural: string, most = 80): string {
  const text = names
    .slice(0, most)
    .map((one) => word(one, most))
    .join(', ');
  return names.length === 1 || text.length <= most ? text : `${names.length} ${plural}`;
}

const UNITS: readonly (readonly [unit: string, ms: number, upTo: number])[] = [
  ['s', 1_000, 90],
  ['min', 60_000, 90],
  ['h', 3_600_000, 48],
  ['days', 86_400_000, 730],
  ['years', 365.25 * 86_400_000, Number.POSITIVE_INFINITY],
];

/** Formats a duration in one unit, such as `8 h` or `30 days`. */
function span(ms: number): string {
  for (const [unit, size, upTo] of UNITS) {
    const count = ms / size;
    // Round, because tools backdate by a few minutes: a requested 8 h arrives as 8 h 2 min.
    const rounded = count < 10 ? Math.round(count * 10) / 10 : Math.round(count);
    if (rounded < upTo) return `${rounded} ${unit}`;
  }
  return 'for ever';
}

/** The end of the year 9999, which X.509 uses for certificates that never expire. */
const LAST = Date.UTC(9999, 11, 31, 23, 59, 59);

/**
 * Formats a time for a parsed message's fields: ISO 8601, or null if it is absent or out of range.
 */
export const timeField = (ms: number | undefined): string | null =>
  ms === undefined || !(ms < LAST) || ms < -LAST ? null : new Date(ms).toISOString();

/**
 * Formats a validity period, such as `8 h, until 2026-12-24 22:10 UTC`. The end is included because
 * a period of 8 h could start next year.
 */
export function validity(from: number | undefined, until: number | undefined): string {
  const end = timeField(until);
  if (until === undefined || end === null) return 'valid for ever';
  const last = `until ${end.slice(0, 16).replace('T', ' ')} UTC`;
  if (from === undefined || from <= 0) return last;
  return until <= from ? 'never valid' : `${span(until - from)}, ${last}`;
}
