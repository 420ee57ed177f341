/**
 * Detects the encoding of a text file and decodes it. Besides UTF-8, it accepts what Windows
 * editors and shells write: byte order marks, UTF-16 and Windows-1252.
 * @module
 */

/** Returns the byte order of UTF-16 text from its first two bytes, or undefined for other text. */
export function utf16Of([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  // Without a byte order mark, a zero byte indicates UTF-16, which encodes every ASCII character
  // with one zero byte.
  if (second === undefined || (first === 0) === (second === 0)) return undefined;
  return second === 0 ? 'utf-16le' : 'utf-16be';
}

/** @returns the text without its byte order mark. */
export function fileText(bytes: Uint8Array): string {
  const utf16 = utf16Of(bytes);
  if (utf16 !== undefined) return new TextDecoder(utf16).decode(bytes);
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('windows-1252').decode(bytes);
  }
}
