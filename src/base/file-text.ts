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

/**
 * Encodes the edited text of a file the way the file was saved: with the same encoding, byte order
 * mark and line endings. Text that Windows-1252 cannot represent becomes UTF-8.
 */
export function fileBytes(text: string, saved: Uint8Array = new Uint8Array()): Uint8Array {
  const before = fileText(saved);
  const isCrlf = before.includes('\r\n') && !/(?<!\r)\n/.test(before);
  const lines = isCrlf ? text.replaceAll(/\r?\n/g, '\r\n') : text;
  const utf16 = utf16Of(saved);
  if (utf16 !== undefined) {
    const units = saved[0] === 0 || saved[1] === 0 ? lines : `\ufeff${lines}`;
    const view = new DataView(new ArrayBuffer(units.length * 2));
    for (let i = 0; i < units.length; i++) {
      view.setUint16(i * 2, units.charCodeAt(i), utf16 === 'utf-16le');
    }
    return new Uint8Array(view.buffer);
  }
  const asUtf8 = new TextDecoder('utf-8', { ignoreBOM: true }).decode(saved);
  if (asUtf8 === `\ufeff${before}`) return new TextEncoder().encode(`\ufeff${lines}`);
  if (asUtf8 !== before) {
    const all = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    const characters = new TextDecoder('windows-1252').decode(all);
    const bytes = Array.from(lines, (character) => characters.indexOf(character));
    if (!bytes.includes(-1)) return Uint8Array.from(bytes);
  }
  return new TextEncoder().encode(lines);
}
