/**
 * Parses hex as tools print it: with `0x`, wrapped onto several lines, or with spaces between the
 * bytes.
 * @module
 */
import { quoted } from './escape.ts';

/** Digits, and the white space that follows them. */
const GROUP = /(\S+)(\s*)/g;

/** @returns the bytes, or a description of the first error with its position. */
export function parseHexText(text: string): Uint8Array | string {
  if (text !== '' && text.trim() === '') return 'found only white space';
  const body = text.trimEnd().replace(/^\s*0x/i, (prefix) => ' '.repeat(prefix.length));
  const invalid = /[^\s0-9a-fA-F]/u.exec(body);
  if (invalid !== null) return `found ${quoted(invalid[0])} at character ${invalid.index + 1}`;
  let count = 0;
  for (const { 1: digits = '', 2: space = '', index } of body.matchAll(GROUP)) {
    count += digits.length;
    // A line may be wrapped anywhere, but `1 2` could mean one byte or two.
    if (count % 2 === 1 && /^[^\r\n]+$/.test(space))
      return `found half a byte at character ${index + digits.length}`;
  }
  if (count % 2 === 1) return `found ${count}, the last at character ${body.length}`;
  return Uint8Array.fromHex(body.replaceAll(/\s/g, ''));
}
