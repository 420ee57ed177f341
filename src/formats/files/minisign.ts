/**
 * Reads and writes the signature and public key files of minisign
 * (https://jedisct1.github.io/minisign) and OpenBSD's signify. The two tools share a public key
 * format. signify signs the file itself. minisign signs the file's hash, and adds a "global
 * signature" over that signature and a trusted comment.
 * @module
 */
import { sha256, toHex } from '../../base/bytes.ts';
import { fromBase64, unindented } from './armour.ts';
import type { MinisignSignature, PlainKey, SignifySignature } from './types.ts';

export const UNTRUSTED = 'untrusted comment: ';
const TRUSTED = 'trusted comment: ';
/** Algorithm id of keys, and of signatures over the file itself. */
const PLAIN = Buffer.from('Ed');
/** Algorithm id of signatures over the file's BLAKE2b hash. */
const HASHED = Buffer.from('ED');
const ID_BYTES = 8;

/** Both tools choose a random key id. We derive it from the key, so that all hosts agree on it. */
const keyIdOf = (publicKey: Uint8Array): Uint8Array => sha256(publicKey).subarray(0, ID_BYTES);

/** Formats a key id as minisign does: a little-endian 64-bit number in hex. */
const keyIdText = (keyId: Uint8Array): string =>
  toHex(Uint8Array.from(keyId).reverse()).toUpperCase().replace(/^0+/, '');

/** Returns the key that parsing {@link minisignKeyText} would yield. */
export const minisignKey = (publicKey: Uint8Array): PlainKey => ({
  publicKey,
  keyId: keyIdOf(publicKey),
});

/** The public key file for `minisign -p` and `signify -p`. */
export function minisignKeyText(publicKey: Uint8Array): string {
  const keyId = keyIdOf(publicKey);
  const line = Buffer.concat([PLAIN, keyId, publicKey]).toBase64();
  return `${UNTRUSTED}minisign public key ${keyIdText(keyId)}\n${line}\n`;
}

/** The bytes to sign for the global signature. */
export const encodeMinisignComment = (
  signature: Uint8Array,
  comment: string | Uint8Array,
): Uint8Array => new Uint8Array(Buffer.concat([signature, Buffer.from(comment)]));

/**
 * Builds the file that `minisign -V` reads.
 * @param signature the signature over the file's BLAKE2b-512 hash.
 * @param commentSignature the signature over the result of {@link encodeMinisignComment}.
 */
export function minisignText(
  keyName: string,
  publicKey: Uint8Array,
  signature: Uint8Array,
  comment: string,
  commentSignature: Uint8Array,
): string {
  const line = Buffer.concat([HASHED, keyIdOf(publicKey), signature]).toBase64();
  return (
    `${UNTRUSTED}signature from key ${keyName}\n${line}\n` +
    `${TRUSTED}${comment}\n${commentSignature.toBase64()}\n`
  );
}

/**
 * Builds the file that `signify -V` reads.
 * @param signature the signature over the whole file.
 */
export function signifyText(publicKey: Uint8Array, signature: Uint8Array, comment: string): string {
  const line = Buffer.concat([PLAIN, keyIdOf(publicKey), signature]).toBase64();
  return `${UNTRUSTED}${comment}\n${line}\n`;
}

/** Decodes a line with an algorithm, a key id, and a key or signature of `length` bytes. */
function body(line: string, length: number) {
  const bytes = fromBase64(line);
  if (bytes?.length !== 2 + ID_BYTES + length) return undefined;
  const algorithm = Buffer.from(bytes.subarray(0, 2));
  return { algorithm, keyId: bytes.subarray(2, 10), rest: bytes.subarray(10) };
}

/**
 * Parses the keys that are on lines of their own.
 * @param text with comments already removed.
 */
export function readMinisignKeys(text: string): readonly PlainKey[] {
  return text.split('\n').flatMap((line) => {
    const key = line.includes('RW') ? body(unindented(line), 32) : undefined;
    return key?.algorithm.equals(PLAIN) ? { publicKey: key.rest, keyId: key.keyId } : [];
  });
}

/**
 * Parses the first signature, as both tools do.
 * @returns undefined if it is missing or damaged.
 */
export function readMinisignSignature(
  text: string,
): MinisignSignature | SignifySignature | undefined {
  const raw = text.split('\n');
  const lines = raw.flatMap((line, number) =>
    unindented(line) === '' ? [] : { number, text: unindented(line) },
  );
  const [first, ...others] = lines.flatMap((line, at) => {
    const found = lines[at - 1]?.text.startsWith(UNTRUSTED) ? body(line.text, 64) : undefined;
    return found ? { ...found, at, number: line.number } : [];
  });
  if (first === undefined) return undefined;
  const { algorithm, keyId, rest: signature, at } = first;
  const isHashed = algorithm.equals(HASHED);
  if (!isHashed && !algorithm.equals(PLAIN)) return undefined;
  const common = { keyId, signature, hasMore: others.length > 0 };
  const third = lines[at + 1]?.text ?? '';
  const commentSignature = fromBase64(lines[at + 2]?.text ?? '');
  const hasComment = third.startsWith(TRUSTED);
  const hasGlobalSignature = commentSignature?.length === 64;
  if (hasComment && hasGlobalSignature) {
    const comment = Buffer.from(third.slice(TRUSTED.length), 'latin1');
    return { form: 'minisign', ...common, isHashed, comment, commentSignature };
  }
  if (isHashed || hasComment || hasGlobalSignature) return undefined;
  // `signify -e` appends the message to the signature. A file with unsigned text before the
  // signature did not come from `signify -e`.
  if (third === '' || at > 1) return { form: 'signify', ...common };
  const message = Buffer.from(raw.slice(first.number + 1).join('\n'), 'latin1');
  return { form: 'signify', ...common, text: message };
}
