/**
 * Parses the two messages that are signed for a minisign file
 * (https://jedisct1.github.io/minisign/#signature-format). The first is the file's BLAKE2b hash.
 * The second, for the "global signature", is the first signature followed by a trusted comment.
 * @module
 */

import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { equalBytes, toHex } from '../base/bytes.ts';
import { counted } from '../base/counted.ts';
import { quote, sanitizeText } from './display-text.ts';
import { verifyWithOpenssl } from './ed25519-verifier.ts';
import { firstLine } from './first-line.ts';
import type { MessageInput, ParsedMessage } from './types.ts';

const HASH_BYTES = 64;
/** Size of the first signature, which precedes the comment in the second message. */
export const SIGNATURE_BYTES = 64;
/** minisign does not accept longer comments. */
const MAX_COMMENT_BYTES = 8_192;

/** Returns the hash that minisign signs in place of the file. */
export const minisignHash = (file: Uint8Array): Uint8Array =>
  new Uint8Array(createHash('blake2b512').update(file).digest());

function parseFileHash({ message, preimage }: MessageInput): ParsedMessage {
  const hash = toHex(message);
  const fields = { kind: 'file', hash };
  if (preimage === undefined) {
    // An OpenPGP SHA-512 digest of a large file has the same length. Show the full hash, because
    // nothing else identifies the file.
    const either = `minisign or OpenPGP, file with hash ${hash}`;
    return { form: 'minisign', text: either, fields };
  }
  if (!equalBytes(minisignHash(preimage), message)) {
    const text = `minisign, BLAKE2b ${hash}; the attached file does not match this hash`;
    return { form: 'minisign', text, fields: { ...fields, shown: false } };
  }
  const line = firstLine(preimage, 100);
  const preview = line === undefined ? counted(preimage.length, 'byte') : quote(line, 100);
  const text = `minisign, BLAKE2b ${hash.slice(0, 16)}…, ${preview}`;
  return { form: 'minisign', text, fields: { ...fields, shown: true } };
}

/** Whether this key signed the file. `preimage` may be the file or its hash. */
function isSigned(signature: Uint8Array, preimage: Uint8Array, groupKey: Uint8Array): boolean {
  const files =
    preimage.length === HASH_BYTES ? [preimage, minisignHash(preimage)] : [minisignHash(preimage)];
  return files.some((file) => verifyWithOpenssl(groupKey, file, signature));
}

function parseComment({ message, preimage, groupKey }: MessageInput): ParsedMessage | undefined {
  if (preimage === undefined || message.length > SIGNATURE_BYTES + MAX_COMMENT_BYTES)
    return undefined;
  const bytes = Buffer.from(message.subarray(SIGNATURE_BYTES));
  const comment = bytes.toString();
  if (!isUtf8(bytes) || /\p{Cc}/u.test(comment.replaceAll('\t', ''))) return undefined;
  if (!isSigned(message.subarray(0, SIGNATURE_BYTES), preimage, groupKey)) return undefined;
  return {
    form: 'minisign',
    text: `minisign, comment ${quote(sanitizeText(comment), 150)}`,
    fields: { kind: 'comment', comment: sanitizeText(comment) },
  };
}

/**
 * Parses either minisign message. Any 64 bytes could be a hash, so call this only if no other
 * format's parser matched. `preimage` is the file, which the requester sends along with the
 * message. For the second message, `preimage` may be the file's hash instead.
 */
export const parseMinisign = (input: MessageInput): ParsedMessage | undefined =>
  input.message.length === HASH_BYTES ? parseFileHash(input) : parseComment(input);
