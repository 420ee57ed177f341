/**
 * The words in which readers describe what they found. Text from outside gets no chance to change
 * how a line looks: no control characters, nothing that turns the direction of text, no long texts.
 * @module
 */

/** Longest text from outside, and longest description, in characters. */
const MAX_TEXT = 200;

/** At most so many characters. A text of a megabyte costs as much as a short one. */
export function cut(text: string, most: number): string {
  if (text.length <= most) return text;
  const characters = [...text.slice(0, 2 * most + 2)];
  return characters.length > most ? `${characters.slice(0, most - 1).join('')}…` : text;
}

/** Text for people, such as the subject of a commit. Characters that have no look are left out. */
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
 * A name that rules compare, such as that of a user. Characters that have no look become `�`,
 * which no rule contains: `ro\u200bot` must not read as `root`.
 */
export const name = (text: string): string =>
  cut(text.slice(0, 4 * MAX_TEXT).replaceAll(/[\p{C}\p{Zl}\p{Zp}]/gu, '\ufffd'), MAX_TEXT);

/** Text in quotation marks, which it cannot end itself. */
export const quote = (text: string, most: number): string =>
  `"${cut(text, most).replaceAll('"', "'")}"`;

const PLAIN_WORD = /^[\p{L}\p{N}_.@:*/+=%~?&#-]+$/u;

/** A name inside a line. One that has spaces or commas could pass for other words of the line. */
export const word = (text: string, most: number): string =>
  PLAIN_WORD.test(text) ? cut(text, most) : quote(text, most);

/** `root, deploy and 3 more`. */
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

/** All names if they fit, otherwise their number. A partial list could hide `root`. */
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

/** A duration in one unit, such as `8 h` or `30 days`. */
function span(ms: number): string {
  for (const [unit, size, upTo] of UNITS) {
    const count = ms / size;
    // Tools begin a few minutes early: 8 h 2 min are the 8 h that somebody typed.
    const rounded = count < 10 ? Math.round(count * 10) / 10 : Math.round(count);
    if (rounded < upTo) return `${rounded} ${unit}`;
  }
  return 'for ever';
}

/** The last moment of four-digit years. X.509 has it for certificates without an end. */
const LAST = Date.UTC(9999, 11, 31, 23, 59, 59);

/** A time as fields have it: ISO 8601, or null for none and from the end of the year 9999 on. */
export const timeField = (ms: number | undefined): string | null =>
  ms === undefined || !(ms < LAST) || ms < -LAST ? null : new Date(ms).toISOString();

/**
 * How long something is valid, such as `8 h, until 2026-12-24 22:10 UTC`. The end stands there too,
 * because something valid for 8 h may begin next year.
 */
export function validity(from: number | undefined, until: number | undefined): string {
  const end = timeField(until);
  if (until === undefined || end === null) return 'valid for ever';
  const last = `until ${end.slice(0, 16).replace('T', ' ')} UTC`;
  if (from === undefined || from <= 0) return last;
  return until <= from ? 'never valid' : `${span(until - from)}, ${last}`;
}
