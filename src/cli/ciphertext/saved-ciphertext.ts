/**
 * Reads a `tdh2` ciphertext in the forms that bzzz and the transit API write: `vault:v1:` text, base64
 * or binary, the JSON of a request or response, or the table that `vault write` prints.
 * @module
 */

import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { decodeText, trimmedLines, withoutSpace } from '../../base/file-text.ts';
import { armourText } from '../../formats/files/armour.ts';
import { foreignKind } from '../../formats/files/file-kind.ts';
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
  const digits = trimmedLines(text).join('');
  if (BASE64.test(digits) && digits.length % 4 !== 1) return Buffer.from(digits, 'base64');
  throw new BzzzError('BAD_USAGE', 'the associated data is not valid base64', {
    hint: 'specify it in base64, as in the request that encrypted the data',
  });
}

interface Fields {
  readonly values: readonly Uint8Array[];
  readonly associatedData?: string;
}

function readFields(text: string): Fields {
  const found: string[] = [];
  let associatedData = '';
  try {
    JSON.parse(text, (name, value: unknown) => {
      if (typeof value !== 'string') return value;
      if (name === '' || name === 'ciphertext') found.push(value);
      if (name === 'associated_data' || name === 'associatedData') associatedData = value;
      return value;
    });
  } catch {
    // Not JSON, so it is a table or the ciphertext alone.
    found.push(text.match(/(?<=\bciphertext) +\S+/g)?.join('') ?? text);
  }
  const digits = found.flatMap((value) => withoutSpace(value).split(/vault:v\d+:/));
  const values = [...new Set(digits)].filter((one) => one !== '');
  const isCiphertext = (one: string) =>
    BASE64.test(one) && Buffer.from(one, 'base64')[0] === VERSION;
  return {
    values: values.every(isCiphertext) ? values.map((one) => Buffer.from(one, 'base64')) : [],
    associatedData,
  };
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
  const text = bytes[0] === VERSION ? undefined : (decodeText(bytes) ?? '');
  const saved: Fields = text === undefined ? { values: [bytes] } : readFields(text);
  const [first, ...more] = saved.values;
  if (first === undefined || bytes.length > MAX_SAVED_BYTES) {
    const content = armourText(bytes);
    if (/vault:v\d/.test(content.replaceAll('\0', ''))) {
      throw fail(
        'the ciphertext is damaged, has other text around it, or is not UTF-8 text',
        'save only the vault:v1:... value, in a file of its own',
      );
    }
    const kind = foreignKind(content);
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
  const data = decodeAssociatedData(associatedData ?? saved.associatedData ?? '');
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
