/**
 * Extracts the first line of a message or file as a preview for operators.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { sanitizeText } from './display-text.ts';

/** Only this many bytes are searched for the end of the line. */
const SCAN_BYTES = 1_024;
const NEWLINE = 0x0a;

/** Drops a UTF-8 character that was split at the end, which leaves up to three stray bytes. */
function trimPartialCharacter(bytes: Uint8Array): Uint8Array | undefined {
  const ends = [0, 1, 2, 3].map((less) => bytes.subarray(0, bytes.length - less));
  return ends.find((part) => isUtf8(part));
}

/**
 * Returns the first non-empty line, sanitized for display, or undefined if it is not plain text.
 */
export function firstLine(bytes: Uint8Array, max?: number): string | undefined {
  const start = bytes.findIndex((byte) => byte !== NEWLINE && byte !== 0x0d);
  if (start < 0) return undefined;
  const head = bytes.subarray(start, start + SCAN_BYTES);
  const end = head.indexOf(NEWLINE);
  const line = end < 0 ? trimPartialCharacter(head) : head.subarray(0, end);
  if (line === undefined || !isUtf8(line)) return undefined;
  const text = Buffer.from(line).toString().replace(/\r$/, '');
  return /(?!\t)\p{Cc}/u.test(text) ? undefined : sanitizeText(text, max) || undefined;
}
