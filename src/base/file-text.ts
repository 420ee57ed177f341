/**
 * Converts between the bytes of a user's text file and its text. A file is UTF-8, unless its byte
 * order mark says UTF-16, which Windows PowerShell writes by default. Nothing is guessed.
 * @module
 */
import { BzzzError, type ErrorCode } from './errors.ts';

/** Returns the encoding that the first bytes of a file select. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8';
}

/** Returns the text without its byte order mark, or undefined if the bytes are not text. */
export function decodeText(bytes: Uint8Array): string | undefined {
  try {
    const text = new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
    // UTF-16 without a byte order mark can be valid UTF-8, with a NUL beside each letter.
    return text.includes('\0') ? undefined : text;
  } catch {
    return undefined; // The decoder's error has no details.
  }
}

/**
 * Like {@link decodeText}, for a file that must be text.
 * @param name names the file in the error.
 * @throws `code`.
 */
export function fileText(bytes: Uint8Array, name: string, code: ErrorCode = 'BAD_USAGE'): string {
  const text = decodeText(bytes);
  if (text !== undefined) return text;
  throw new BzzzError(code, `${name} is not UTF-8 text`, {
    why: 'it has invalid bytes or a NUL character; UTF-16 needs a byte order mark',
    hint: 'save it as UTF-8, or convert it with `iconv -f ENCODING -t UTF-8`',
  });
}

/** Splits text at line breaks, and trims each line. */
export const trimmedLines = (text: string): string[] =>
  text.split(/\r\n?|\n/).map((line) => line.trim());

/** Joins a value that may be wrapped. Use it only if a checksum or a signature verifies the value. */
export const withoutSpace = (text: string): string => text.replaceAll(/\s/g, '');

/** Encodes edited text with the byte order mark and the line endings of the `saved` file. */
export function fileBytes(text: string, saved: Uint8Array = new Uint8Array()): Uint8Array {
  const encoding = encodingOf(saved);
  const before = new TextDecoder(encoding, { ignoreBOM: true }).decode(saved);
  const isCrlf = before.includes('\r\n') && !/(?<!\r)\n/.test(before);
  const mark = before.startsWith('\ufeff') ? '\ufeff' : '';
  const content = mark + (isCrlf ? text.replaceAll(/\r?\n/g, '\r\n') : text);
  const bytes = Buffer.from(content, encoding === 'utf-8' ? 'utf8' : 'utf16le');
  return encoding === 'utf-16be' ? bytes.swap16() : bytes;
}
