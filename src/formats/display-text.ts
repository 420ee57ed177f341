/**
 * Text helpers for the one-line summaries that show operators what a message to be signed contains.
 * They sanitize untrusted text so that it cannot change how a line looks: they remove control
 * characters and bidirectional overrides, and limit the length.
 * @module
 */

/** Maximum length of an untrusted string and of a summary, in characters. */
const MAX_TEXT_LENGTH = 200;

/**
 * Truncates to `max` code points, with an ellipsis. The cost does not depend on the input's length.
 */
export function truncate(text: string, max: number): string {
  if (text.length <= max) return text;
  const characters = [...text.slice(0, 2 * max + 2)];
  return characters.length > max ? `${characters.slice(0, max - 1).join('')}…` : text;
}

/** Sanitizes free text, such as a commit subject. Removes invisible characters. */
export const sanitizeText = (text: string, max: number = MAX_TEXT_LENGTH): string =>
  truncate(
    text
      .slice(0, 8 * max)
      .replaceAll(/\s+/g, ' ')
      .replaceAll(/\p{C}/gu, '')
      .trim(),
    max,
  );

/**
 * Sanitizes a name, such as a user name, that is compared with a key's signing rules. Invisible
 * characters become `�`, which no rule can contain. Removing them instead would make `ro\u200bot`
 * match `root`.
 */
export const sanitizeName = (text: string): string =>
  truncate(
    text.slice(0, 4 * MAX_TEXT_LENGTH).replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, '\ufffd'),
    MAX_TEXT_LENGTH,
  );

/**
 * Puts text in double quotes. Double quotes inside the text become single quotes, so that the text
 * cannot end the quotation early.
 */
export const quote = (text: string, max: number): string =>
  `"${truncate(text, max).replaceAll('"', "'")}"`;

const PLAIN_WORD = /^[\p{L}\p{N}_.@:*/+=%~?&#-]+$/u;

/**
 * Formats a name for use in a sentence. Quotes it if spaces or commas could make it look like
 * several words.
 */
export const formatName = (text: string, max: number): string =>
  PLAIN_WORD.test(text) ? truncate(text, max) : quote(text, max);

/** Formats a list, shortening it if needed: `root, deploy and 3 more`. */
export function formatList(names: readonly string[], max = 80): string {
  const listed: string[] = [];
  let length = 0;
  for (const one of names) {
    const short = formatName(one, max / 2);
    length += short.length + 2;
    if (length > max && listed.length > 0) break;
    listed.push(short);
  }
  const more = names.length - listed.length;
  return more === 0 ? listed.join(', ') : `${listed.join(', ')} and ${more} more`;
}

/**
 * Lists all names if they fit, and otherwise only their number. A partial list could hide `root`.
 */
export function listOrCount(names: readonly string[], plural: string, max = 80): string {
  const text = names
    .slice(0, max)
    .map((one) => formatName(one, max))
    .join(', ');
  return names.length === 1 || text.length <= max ? text : `${names.length} ${plural}`;
}

const UNITS: readonly (readonly [unit: string, ms: number, upTo: number])[] = [
  ['s', 1_000, 90],
  ['min', 60_000, 90],
  ['h', 3_600_000, 48],
  ['days', 86_400_000, 730],
  ['years', 365.25 * 86_400_000, Number.POSITIVE_INFINITY],
];

/** Formats a duration in one unit, such as `8 h` or `30 days`. */
function formatDuration(ms: number): string {
  for (const [unit, size, upTo] of UNITS) {
    const count = ms / size;
    // Round, because tools backdate by a few minutes: a requested 8 h arrives as 8 h 2 min.
    const rounded = count < 10 ? Math.round(count * 10) / 10 : Math.round(count);
    if (rounded < upTo) return `${rounded} ${unit}`;
  }
  return 'forever';
}

/** The end of the year 9999, which X.509 uses for certificates that never expire. */
const END_OF_TIME = Date.UTC(9999, 11, 31, 23, 59, 59);

/**
 * Formats a time for a parsed message's fields: ISO 8601, or null if it is absent or out of range.
 */
export const timeField = (ms: number | undefined): string | null =>
  ms === undefined || !(ms < END_OF_TIME) || ms < -END_OF_TIME ? null : new Date(ms).toISOString();

const minuteText = (iso: string): string => iso.replace(/T(\d\d:\d\d).*/, ' $1');

/**
 * Formats a validity period, such as `8 h, until 2026-12-24 22:10 UTC`. The end is included because
 * a period of 8 h could start next year. A period that ends before it starts is shown as two dates
 * and never called invalid, because a verifier may ignore either date.
 */
export function formatValidity(from: number | undefined, until: number | undefined): string {
  const end = timeField(until);
  if (until === undefined || end === null) return 'valid forever';
  const last = `${minuteText(end)} UTC`;
  if (from === undefined || from <= 0) return `until ${last}`;
  if (from < until) return `${formatDuration(until - from)}, until ${last}`;
  return `${minuteText(timeField(from) ?? '9999-12-31T23:59')} to ${last}`;
}
