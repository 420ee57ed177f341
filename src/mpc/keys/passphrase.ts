/**
 * Extracts the passphrase from the bytes of a passphrase file. Editors save the same text in
 * different ways:
 *
 * | saved by                                  | starts with | ends with         |
 * | ----------------------------------------- | ----------- | ----------------- |
 * | most editors, `echo`                      |             | LF                |
 * | Notepad                                   |             | CR LF, or nothing |
 * | Notepad as "UTF-8 with BOM", PowerShell 5 | EF BB BF    | CR LF             |
 * | Notepad as "UTF-16", PowerShell's `>`     | FF FE       | CR LF in UTF-16   |
 *
 * All of these yield the same passphrase. The undecoded bytes are a second candidate, because
 * existing shares may be encrypted under them.
 * @module
 */
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';

const BYTE_ORDER_MARKS = [
  { encoding: 'utf-8', mark: Uint8Array.of(0xef, 0xbb, 0xbf) },
  { encoding: 'utf-16le', mark: Uint8Array.of(0xff, 0xfe) },
  { encoding: 'utf-16be', mark: Uint8Array.of(0xfe, 0xff) },
] as const;

/**
 * Returns the distinct byte strings that a passphrase file could mean. The first is the text in
 * UTF-8, without byte order mark or line ending. Existing data may be encrypted under any of them.
 * @param file the content of the passphrase file.
 * @returns an empty list for an empty file. The caller wipes the candidates and `file`.
 */
export function passphraseCandidates(file: Uint8Array): readonly Uint8Array[] {
  const raw = withoutLineEnd(file);
  const text = decodeWithBom(file);
  const decoded = text === undefined || equalBytes(text, raw) ? [] : [text];
  return [...decoded, raw].filter(({ length }) => length > 0);
}

/** Removes one trailing LF, CR LF or CR. */
function withoutLineEnd(bytes: Uint8Array): Uint8Array {
  let end = bytes.length;
  if (bytes[end - 1] === 0x0a) end--;
  if (bytes[end - 1] === 0x0d) end--;
  return bytes.slice(0, end);
}

/**
 * Converts text with a byte order mark to UTF-8. Returns undefined if there is no mark or the text
 * is invalid.
 */
function decodeWithBom(file: Uint8Array): Uint8Array | undefined {
  const found = BYTE_ORDER_MARKS.find(({ mark }) =>
    equalBytes(mark, file.subarray(0, mark.length)),
  );
  if (found === undefined) return undefined;
  const rest = file.subarray(found.mark.length);
  if (found.encoding === 'utf-8') return withoutLineEnd(rest);
  try {
    const text = new TextDecoder(found.encoding, { fatal: true, ignoreBOM: true }).decode(rest);
    return withoutLineEnd(utf8Bytes(text));
  } catch {
    // Not valid UTF-16, so the file only happens to start with the bytes of a byte order mark.
    return undefined;
  }
}
