/**
 * Extracts the passphrase from the bytes of a passphrase file. Text yields the same passphrase
 * however an editor saved it, so it can be typed again from paper.
 * @module
 */
import { utf8Bytes } from '../base/bytes.ts';
import { decodeText } from '../base/file-text.ts';

/**
 * Returns the passphrase under which new data is encrypted: the normalized text (RFC 8265 §4.2 also
 * uses NFC), or the bytes of a file that is not text, such as one from /dev/urandom.
 * @returns a copy, which the caller wipes.
 */
export function passphraseOf(file: Uint8Array): Uint8Array {
  const text = decodeText(file);
  return text === undefined ? withoutLineEnd(file) : normalized(text, 'NFC');
}

const INVISIBLE_ENDS = /^[\s\u200b\u200e\u200f\u2060]+|[\s\u200b\u200e\u200f\u2060]+$/g;

/** Encodes text in a normal form, without white space or zero-width characters at its ends. */
export const normalized = (text: string, form: 'NFC' | 'NFD'): Uint8Array =>
  utf8Bytes(text.replaceAll(INVISIBLE_ENDS, '').normalize(form));

/** Returns a copy without one trailing LF, CR LF or CR. */
export function withoutLineEnd(bytes: Uint8Array): Uint8Array {
  let end = bytes.length;
  if (bytes[end - 1] === 0x0a) end--;
  if (bytes[end - 1] === 0x0d) end--;
  return new Uint8Array(bytes.subarray(0, end));
}
