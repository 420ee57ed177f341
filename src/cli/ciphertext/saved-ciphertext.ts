/**
 * Finds a `tdh2` ciphertext in a file. People save it as the transit API's `vault:v1:` text, alone
 * or within other text, as the JSON of a request or response, as base64, or in binary.
 * @module
 */

import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { foreignKind } from '../../formats/files/file-kind.ts';
import { pastedText, unquoted } from '../../formats/files/pasted-text.ts';
import {
  type Ciphertext,
  isValidHeader,
  keyHintOf,
  parseCiphertext,
} from '../../threshold/decrypt/tdh2.ts';

/** Holds the largest ciphertext and its associated data, even as base64 in UTF-16. */
export const MAX_SAVED_BYTES = 1_048_576;

export interface SavedCiphertext extends Ciphertext {
  /** The binary encoding. */
  readonly bytes: Uint8Array;
}

/** The version byte with which a binary ciphertext starts. */
const VERSION = 1;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** @throws BAD_USAGE. */
export function decodeAssociatedData(text: string): Uint8Array {
  const digits = text
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .join('');
  if (BASE64.test(digits) && digits.length % 4 !== 1) return Buffer.from(digits, 'base64');
  throw new BzzzError('BAD_USAGE', 'the associated data is not valid base64', {
    hint: 'specify it in base64, as in the request that encrypted the data',
  });
}

/** Collects the strings of a JSON document, with their field names. Other text has none. */
function jsonStrings(text: string): readonly (readonly [name: string, value: string])[] {
  const strings: [string, string][] = [];
  try {
    JSON.parse(text, (name, value: unknown) => {
      if (typeof value === 'string') strings.push([name, value]);
      return value;
    });
  } catch {
    // The caller searches the text itself.
  }
  return strings;
}

/** Returns the base64 after each transit prefix, including the lines onto which it was wrapped. */
const transitValues = (text: string): readonly string[] =>
  [...text.matchAll(/vault:v\d+:([A-Za-z0-9+/]*(?:\n+[A-Za-z0-9+/]+(?=={0,2}["']?$))*)/gm)].map(
    ([, digits = '']) => digits.replaceAll('\n', ''),
  );

function readText(bytes: Uint8Array): { values: readonly string[]; associatedData?: string } {
  const text = pastedText(bytes)
    .split('\n')
    .map((line) => unquoted(line).trim())
    .join('\n');
  const strings = jsonStrings(text);
  const named = (...names: readonly string[]): string[] =>
    strings.filter(([name]) => names.includes(name)).map(([, value]) => value);
  const texts = strings.length === 0 ? [text] : strings.map(([, value]) => value);
  const transit = texts.flatMap(transitValues);
  const native = (strings.length === 0 ? texts : named('', 'ciphertext'))
    .map((value) => value.replaceAll('\n', ''))
    .filter((value) => BASE64.test(value) && Buffer.from(value, 'base64')[0] === VERSION);
  const [associatedData = ''] = named('associated_data', 'associatedData');
  return { values: [...new Set([...transit, ...native])], associatedData };
}

/**
 * @param name names the input in errors.
 * @param associatedData in base64. It overrides the associated data in a JSON document.
 * @throws NOT_DECRYPTABLE unless the file has exactly one well-formed ciphertext; BAD_USAGE.
 */
export function readSavedCiphertext(
  bytes: Uint8Array,
  name: string,
  associatedData: string | undefined,
): SavedCiphertext {
  const fail = (why: string, hint: string): BzzzError =>
    new BzzzError('NOT_DECRYPTABLE', `cannot decrypt ${name}`, { why, hint });
  const saved = bytes[0] === VERSION ? undefined : readText(bytes);
  const [first, ...more] = saved?.values.map((value) => Buffer.from(value, 'base64')) ?? [bytes];
  if (first === undefined || bytes.length > MAX_SAVED_BYTES) {
    const kind = foreignKind(pastedText(bytes));
    if (kind !== undefined) {
      throw fail(`it is ${kind}`, 'specify an age file, or a ciphertext that bzzz created');
    }
    throw fail(
      bytes.length === 0
        ? 'it is empty'
        : 'it does not look encrypted: it is not an age file or a ciphertext',
      'specify an age file, or a file with a ciphertext such as vault:v1:...',
    );
  }
  if (more.length > 0) {
    throw fail(`it contains ${more.length + 1} ciphertexts`, 'decrypt them one at a time');
  }
  const data = decodeAssociatedData(associatedData ?? saved?.associatedData ?? '');
  const ciphertext = parseCiphertext(first, data);
  if (ciphertext !== undefined) return { ...ciphertext, bytes: first };
  throw fail(
    'the ciphertext is truncated, or was not created by bzzz',
    'save the complete ciphertext, exactly as bzzz returned it',
  );
}

/** Checks a ciphertext with the public key alone. The proof covers the body and the associated data. */
export function checkCiphertext(
  publicKey: Uint8Array,
  { keyHint, header }: Ciphertext,
): 'valid' | 'invalid' | 'other key' {
  if (!equalBytes(keyHintOf(publicKey), keyHint)) return 'other key';
  return isValidHeader(publicKey, header) ? 'valid' : 'invalid';
}
