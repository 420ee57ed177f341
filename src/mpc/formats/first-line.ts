/**
 * Shows what bytes begin with.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { prose } from './words.ts';

/** A line is looked for in so many bytes. */
const LOOK_AT = 1_024;
const NEWLINE = 0x0a;

/** A character of UTF-8 may be cut in two at the end, where up to three bytes of it can stand. */
function wholeCharacters(bytes: Uint8Array): Uint8Array | undefined {
  const ends = [0, 1, 2, 3].map((less) => bytes.subarray(0, bytes.length - less));
  return ends.find((part) => isUtf8(part));
}

/** The first line that is not empty, for people; undefined if it is no plain text. */
export function firstLine(bytes: Uint8Array, most?: number): string | undefined {
  const start = bytes.findIndex((byte) => byte !== NEWLINE && byte !== 0x0d);
  if (start < 0) return undefined;
  const head = bytes.subarray(start, start + LOOK_AT);
  const end = head.indexOf(NEWLINE);
  const line = end < 0 ? wholeCharacters(head) : head.subarray(0, end);
  if (line === undefined || !isUtf8(line)) return undefined;
  const text = Buffer.from(line).toString().replace(/\r$/, '');
  return /(?!\t)\p{Cc}/u.test(text) ? undefined : prose(text, most) || undefined;
}
