/**
 * Normalizes keys and signatures that went through an editor, email or web page. Handles UTF-16,
 * byte order marks, line endings, indentation and quoting.
 * @module
 */
import { fileText } from '../../base/file-text.ts';

/**
 * Returns one character per byte (Latin-1), because signed comments and texts may be in any
 * encoding and must keep their bytes. UTF-16 is converted to UTF-8 first.
 */
export function pastedText(bytes: Uint8Array): string {
  const [first = 1, second = 1] = bytes;
  const isUtf16 = first >= 0xfe || first === 0 || second === 0;
  const text = (isUtf16 ? Buffer.from(fileText(bytes)) : Buffer.from(bytes))
    .toString('latin1')
    .replace(/^\xef\xbb\xbf/, '');
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

/** Whitespace, `>`, and the UTF-8 bytes of a no-break space and a byte order mark. */
const QUOTING = /^[ \t>\xc2\xa0\xef\xbb\xbf]+/;

/** Removes indentation, email quoting and a trailing CR. Keeps other trailing whitespace. */
export const unquoted = (line: string): string => line.replace(QUOTING, '').replace(/\r$/, '');

/** Removes the indentation or quoting of the first non-blank line from every line. */
export function dedented(text: string): string {
  const lines = text.split('\n');
  const first = lines.findIndex((line) => unquoted(line) !== '');
  const prefix = QUOTING.exec(lines[first] ?? '')?.[0] ?? '';
  // Email clients drop the trailing space of a quoted empty line.
  const dedent = (line: string): string =>
    line.startsWith(prefix) ? line.slice(prefix.length) : unquoted(line) && line;
  return lines.slice(first).map(dedent).join('\n');
}
