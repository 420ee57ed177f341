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
 * All of these yield the same passphrase. New data is encrypted under its normalized form, which can
 * be typed again from paper. The exact text and the undecoded bytes are further candidates, because
 * earlier releases and other tools encrypt under them.
 * @module
 */
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { encodingOf } from '../../base/file-text.ts';

const BYTE_ORDER_MARKS = [
  { encoding: 'utf-8', mark: Uint8Array.of(0xef, 0xbb, 0xbf) },
  { encoding: 'utf-16le', mark: Uint8Array.of(0xff, 0xfe) },
  { encoding: 'utf-16be', mark: Uint8Array.of(0xfe, 0xff) },
] as const;

/** White space, a byte order mark, or a zero-width character that was copied from a document. */
const INVISIBLE = /[\s\u200b\u200e\u200f\u2060]/;

/**
 * Returns the distinct byte strings that a passphrase file could mean. The first is for new data.
 * Existing data may be encrypted under any of them.
 * @param file the content of the passphrase file, or a typed line.
 * @returns an empty list for an empty file. The caller wipes the candidates and `file`.
 */
export function passphraseCandidates(file: Uint8Array): readonly Uint8Array[] {
  const exact = exactPassphrase(file);
  const all = [
    normalizedPassphrase(exact),
    exact,
    withoutLineEnd(file),
    normalizedPassphrase(exact, 'NFD'),
    // Windows-1252, or UTF-16 without a mark. It is not first, because random bytes look the same.
    utf8Bytes(trimmed(guessedText(file)).normalize('NFC')),
  ];
  const distinct = all.filter(
    (one, at) => one.length > 0 && all.findIndex((other) => equalBytes(one, other)) === at,
  );
  for (const one of all) if (!distinct.includes(one)) one.fill(0);
  return distinct;
}

/** Returns a file's text in UTF-8, without byte order mark or line ending. The caller wipes it. */
export const exactPassphrase = (file: Uint8Array): Uint8Array =>
  decodeWithBom(file) ?? withoutLineEnd(file);

/**
 * Removes invisible characters from both ends, and normalizes the text (RFC 8265 §4.2 also uses NFC).
 * @returns a copy, which the caller wipes. Bytes that are not UTF-8 are unchanged.
 */
export function normalizedPassphrase(bytes: Uint8Array, form: 'NFC' | 'NFD' = 'NFC'): Uint8Array {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return utf8Bytes(trimmed(text).normalize(form));
  } catch {
    // The passphrase is binary, and every byte of it counts.
    return new Uint8Array(bytes);
  }
}

function trimmed(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && INVISIBLE.test(text.charAt(start))) start++;
  while (start < end && INVISIBLE.test(text.charAt(end - 1))) end--;
  return text.slice(start, end);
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

/** Also reads Windows-1252, and UTF-16 without a byte order mark, in which ASCII has a zero byte. */
function guessedText(file: Uint8Array): string {
  const [first, second = first] = file;
  const isWide = (first === 0) !== (second === 0);
  const encoding = isWide ? (second === 0 ? 'utf-16le' : 'utf-16be') : encodingOf(file);
  if (encoding !== 'utf-8') return new TextDecoder(encoding).decode(file);
  return strictText(file, encoding) ?? new TextDecoder('windows-1252').decode(file);
}

/** Unlike `decodeText`, it accepts a NUL. */
function strictText(bytes: Uint8Array, encoding: string): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined; // The passphrase is binary, and every byte of it counts.
  }
}
