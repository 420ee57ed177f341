/**
 * Parses hex as people paste it and tools print it: with `0x`, in quotes, wrapped onto several
 * lines, or with spaces between the bytes.
 * @module
 */
import { quoted } from './escape.ts';

/** `\s` includes the byte order mark and the no-break space. */
const START = /^\s*(["']?)(?:0[xX])?/;
const INVALID = /[^\s0-9a-fA-F]/u;
/** Digits, and the white space that follows them. */
const GROUP = /(\S+)(\s*)/g;

/** @returns the bytes, or a description of the first error with its position. */
export function parsePastedHex(text: string): Uint8Array | string {
  if (text !== '' && text.trim() === '') return 'found only white space';
  const [{ length: start } = '', quote = ''] = START.exec(text) ?? [];
  const rest = text.slice(start).trimEnd();
  if (!rest.endsWith(quote)) return 'found no closing quote';
  const body = rest.slice(0, rest.length - quote.length);
  const invalid = INVALID.exec(body);
  if (invalid !== null)
    return `found ${quoted(invalid[0])} at character ${start + invalid.index + 1}`;
  let count = 0;
  for (const { 1: digits = '', 2: space = '', index } of body.matchAll(GROUP)) {
    count += digits.length;
    // A line may be wrapped anywhere, but `1 2` could mean one byte or two.
    if (count % 2 === 1 && /^[^\r\n]+$/.test(space))
      return `found half a byte at character ${start + index + digits.length}`;
  }
  if (count % 2 === 1) return `found ${count}, the last at character ${start + body.length}`;
  return new Uint8Array(Buffer.from(body.replaceAll(/\s/g, ''), 'hex'));
}
