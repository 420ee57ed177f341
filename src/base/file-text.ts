/**
 * Detects the encoding of a text file and decodes it. Besides UTF-8, it accepts what Windows
 * editors and shells write: byte order marks, UTF-16 and Windows-1252.
 * @module
 */

/** @returns the text without its byte order mark. */
export function fileText(bytes: Uint8Array): string {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le').decode(bytes);
  if (first === 0xfe && second === 0xff) return new TextDecoder('utf-16be').decode(bytes);
  // Without a byte order mark, a zero byte indicates UTF-16, which encodes every ASCII character
  // with one zero byte.
  if (bytes.length > 1 && first !== 0 && second === 0) {
    return new TextDecoder('utf-16le').decode(bytes);
  }
  if (bytes.length > 1 && first === 0 && second !== 0) {
    return new TextDecoder('utf-16be').decode(bytes);
  }
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('windows-1252').decode(bytes);
  }
}
