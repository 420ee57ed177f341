/**
 * The ciphertext format of the suite `tdh2`: Shoup and Gennaro's TDH2 on ristretto255, with an AEAD
 * body. src/threshold/decrypt/README.md specifies it. Users store these ciphertexts, so the
 * format must never change.
 *
 * ```
 * version | key hint | label length | label | U = rG | V = rH | proof | body
 * ```
 *
 * The *label* is a public name that holders see, such as `prod/db`. The proof shows that the sender
 * knew r, and binds U to the key, the label, the associated data and the body. Nobody can therefore
 * have U multiplied under another label, or in blinded form. Holders receive only the *header*, in
 * which a hash replaces the associated data and the body.
 * @module
 */
import sodium from 'libsodium-wrappers-sumo';
import { sha256 } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Random } from '../../base/ports.ts';
import { type KeyMaterial, openBody, sealBody, TAG_BYTES } from './aead.ts';
import { PROOF_BYTES, prove, type Statement, verify } from './dleq.ts';
import { hashParts, hashToScalar, POINT_BYTES, RISTRETTO } from './groups.ts';

const VERSION = 1;
const HINT_BYTES = 8;
const LABEL_OFFSET = 1 + HINT_BYTES + 1;

/** A second generator, whose discrete logarithm nobody knows. */
function H(): Uint8Array {
  // The client library loads this module before libsodium is ready.
  generator ??= sodium.crypto_core_ristretto255_from_hash(hashParts('bzzz/tdh2/1/generator'));
  return generator;
}
let generator: Uint8Array | undefined;

export interface Header {
  readonly label: string;
  readonly U: Uint8Array;
  readonly V: Uint8Array;
  readonly proof: Uint8Array;
  readonly bodyHash: Uint8Array;
}

/** A parsed ciphertext with the associated data that the client supplied. It is not verified. */
export interface Ciphertext {
  readonly keyHint: Uint8Array;
  readonly header: Header;
  readonly body: Uint8Array;
  readonly associatedData: Uint8Array;
}

export interface Message {
  readonly label: string;
  readonly plaintext: Uint8Array;
  readonly associatedData: Uint8Array;
}

/** Anyone can create a ciphertext, and its label appears in approval requests and audit logs. */
export const isLabel = (label: string): boolean =>
  label.length <= LIMITS.labelBytes && /^[\w./-]*$/.test(label);

/** @throws BAD_REQUEST. */
export function checkLabel(label: string): void {
  if (isLabel(label)) return;
  throw new BzzzError('BAD_REQUEST', 'invalid label', {
    hint: `use at most ${LIMITS.labelBytes} ASCII letters, digits and the characters _ . - /`,
  });
}

/** Selects the keys that may open a ciphertext. Two keys can have the same hint. */
export const keyHintOf = (publicKey: Uint8Array): Uint8Array =>
  sha256(publicKey).subarray(0, HINT_BYTES);

/**
 * Poly1305 does not bind the associated data against someone who knows the body's key, so the proof
 * covers this hash.
 */
const bodyHashOf = (associatedData: Uint8Array, body: Uint8Array): Uint8Array =>
  hashParts('bzzz/tdh2/1/body', associatedData, body);

const statementOf = (
  publicKey: Uint8Array,
  { label, U, V, bodyHash }: Omit<Header, 'proof'>,
): Statement => ({
  context: hashParts('bzzz/tdh2/1/proof', publicKey, label, bodyHash),
  xG: U,
  P: H(),
  xP: V,
});

const keyMaterialOf = (
  publicKey: Uint8Array,
  { label, U }: Pick<Header, 'label' | 'U'>,
  secret: Uint8Array,
): KeyMaterial => ({ secret, salt: '', info: hashParts('bzzz/tdh2/1/key', publicKey, label, U) });

/** @throws BAD_REQUEST for an invalid label. */
export function encrypt(
  publicKey: Uint8Array,
  { label, plaintext, associatedData }: Message,
  random: Random,
): Uint8Array {
  checkLabel(label);
  // Hedged: if a restored machine repeated r, the partial results for one ciphertext would also
  // open another.
  const seed = random.bytes(32);
  const r = hashToScalar('bzzz/tdh2/1/r', seed, publicKey, label, associatedData, plaintext);
  const U = RISTRETTO.multiplyBase(r);
  const V = RISTRETTO.multiply(r, H());
  const secret = RISTRETTO.multiply(r, publicKey);
  const body = sealBody(keyMaterialOf(publicKey, { label, U }, secret), plaintext, associatedData);
  const bodyHash = bodyHashOf(associatedData, body);
  const proof = prove(RISTRETTO, statementOf(publicKey, { label, U, V, bodyHash }), r, random);
  for (const bytes of [seed, r, secret]) bytes.fill(0);
  const prefix = Uint8Array.of(VERSION, ...keyHintOf(publicKey), label.length);
  return Buffer.concat([prefix, Buffer.from(label), U, V, proof, body]);
}

/**
 * Like {@link encrypt}, for a user's request.
 * @throws NOT_SUPPORTED for another suite; TOO_LARGE; BAD_REQUEST for an invalid label.
 */
export function encryptTo(
  key: { readonly name: string; readonly suite: string; readonly groupKey: Uint8Array },
  message: Message,
  random: Random,
): Uint8Array {
  if (key.suite !== 'tdh2') {
    throw new BzzzError('NOT_SUPPORTED', `cannot encrypt with ${key.suite} key ${key.name}`, {
      why: 'this operation requires a key of the suite tdh2',
      hint: 'create such a key with `bzzz key create NAME --suite tdh2 --threshold T --parties N`',
    });
  }
  checkSize('plaintext', message.plaintext);
  checkSize('associated data', message.associatedData);
  return encrypt(key.groupKey, message, random);
}

function checkSize(what: string, { length }: Uint8Array): void {
  const limit = LIMITS.plaintextBytes;
  if (length <= limit) return;
  throw new BzzzError('TOO_LARGE', `${what} of ${length} bytes exceeds the limit of ${limit}`, {
    hint: 'encrypt large data with a random data key, and encrypt only that key with bzzz',
  });
}

/** Returns undefined if the bytes are too short or have another version. */
export function parseCiphertext(
  bytes: Uint8Array,
  associatedData: Uint8Array,
): Ciphertext | undefined {
  const uAt = LABEL_OFFSET + (bytes[LABEL_OFFSET - 1] ?? 0);
  const vAt = uAt + POINT_BYTES;
  const proofAt = vAt + POINT_BYTES;
  const bodyAt = proofAt + PROOF_BYTES;
  if (bytes[0] !== VERSION || bytes.length < bodyAt + TAG_BYTES) return undefined;
  const body = bytes.subarray(bodyAt);
  const header = {
    label: Buffer.from(bytes.subarray(LABEL_OFFSET, uAt)).toString('latin1'),
    U: bytes.subarray(uAt, vAt),
    V: bytes.subarray(vAt, proofAt),
    proof: bytes.subarray(proofAt, bodyAt),
    bodyHash: bodyHashOf(associatedData, body),
  };
  return { keyHint: bytes.subarray(1, 1 + HINT_BYTES), header, body, associatedData };
}

/** A holder must check this before it displays the label or opens its share. */
export const isValidHeader = (publicKey: Uint8Array, header: Header): boolean =>
  isLabel(header.label) &&
  RISTRETTO.isElement(header.U) &&
  verify(RISTRETTO, statementOf(publicKey, header), header.proof);

/**
 * @param secret the product of the private key and U.
 * @returns the plaintext, or undefined if authentication fails.
 */
export const openCiphertext = (
  publicKey: Uint8Array,
  { header, body, associatedData }: Ciphertext,
  secret: Uint8Array,
): Uint8Array | undefined =>
  openBody(keyMaterialOf(publicKey, header, secret), body, associatedData);
