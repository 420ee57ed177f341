/**
 * The readings of a passphrase file that are tried when data is opened. Releases up to 0.4 and other
 * tools encrypt under the exact text or the undecoded bytes, and a file may have been saved again in
 * another encoding. New data uses only `passphraseOf`.
 * @module
 */
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { encodingOf } from '../../base/file-text.ts';
import { normalized, passphraseOf, withoutLineEnd } from '../passphrase.ts';

/**
 * Returns the distinct byte strings that a passphrase file could mean, the most likely first.
 * @param file the content of the passphrase file, or a typed line.
 * @returns an empty list for an empty file. The caller wipes the candidates and `file`.
 */
export function passphraseCandidates(file: Uint8Array): readonly Uint8Array[] {
  const exact = exactPassphrase(file);
  const text = strictText(exact, 'utf-8') ?? '';
  const all = [
    passphraseOf(file),
    normalized(text, 'NFC'),
    exact,
    withoutLineEnd(file),
    normalized(text, 'NFD'),
    normalized(guessedText(file), 'NFC'),
  ];
  const distinct = all.filter(
    (one, at) => one.length > 0 && all.findIndex((other) => equalBytes(one, other)) === at,
  );
  for (const one of all) if (!distinct.includes(one)) one.fill(0);
  return distinct;
}

/** Returns a file's text in UTF-8, without byte order mark or line ending. */
function exactPassphrase(file: Uint8Array): Uint8Array {
  if (equalBytes(file.subarray(0, 3), utf8Bytes('\ufeff'))) return withoutLineEnd(file.subarray(3));
  const encoding = encodingOf(file);
  const text = encoding === 'utf-8' ? undefined : strictText(file, encoding);
  return withoutLineEnd(text === undefined ? file : utf8Bytes(text));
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
