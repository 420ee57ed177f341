/**
 * The part of a signing request that only ECDSA keys have. The requester chooses the hash and the
 * derivation path. Every host computes the digest and the derived key from them itself.
 * @module
 */
import { assert, BzzzError } from '../../base/errors.ts';
import { findNearMiss } from '../../formats/ethereum/near-miss.ts';
import type { EcdsaHash, ParsedMessage } from '../../formats/types.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import { formatPath, parsePath } from '../../threshold/derivation/path.ts';
import type { EcdsaSuiteName } from '../../threshold/suite-names.ts';
import { isEcdsaSuite } from '../../threshold/suite-names.ts';
import { verifyDigest, verifyEcdsa } from '../../threshold/suites/ecdsa.ts';
import { messageDigest, signatureFromDer } from '../../threshold/suites/ecdsa-encoding.ts';
import type { Message } from '../../threshold/types.ts';
import { OPTIONS_MISMATCH, optionsFitSuite } from '../ecdsa-options.ts';
import { ethereumAddress } from '../keys/public-formats.ts';
import type { EcdsaOptions, KeyInfo } from '../types.ts';

/** The options as clients send them. */
export interface EcdsaFields {
  readonly hash?: EcdsaHash | undefined;
  readonly path?: string | undefined;
}

/**
 * Validates a client's options and applies the defaults.
 * @returns undefined if the key is not an ECDSA key.
 * @throws NOT_SUPPORTED if the key's suite does not have an option; the errors of `parsePath`.
 */
export function parseEcdsaOptions(
  { name, suite }: Pick<KeyInfo, 'name' | 'suite'>,
  { hash, path: text }: EcdsaFields,
): EcdsaOptions | undefined {
  const path = text === undefined ? [] : parsePath(suite, text);
  if (isEcdsaSuite(suite)) return { hash: hash ?? 'sha256', path };
  if (text !== undefined) {
    throw new BzzzError('NOT_SUPPORTED', `${suite} keys do not support derivation paths`);
  }
  if (hash === undefined) return undefined;
  throw new BzzzError('NOT_SUPPORTED', `cannot choose a hash for key ${name}`, {
    why: `only ECDSA keys have a choice of hash, and this key uses ${suite}`,
    hint: 'omit the hash',
  });
}

/** Formats the options for responses, audit rows and policy programs. */
export const ecdsaFields = (
  ecdsa: EcdsaOptions | undefined,
): { readonly hash?: EcdsaHash; readonly path?: string } =>
  ecdsa === undefined ? {} : { hash: ecdsa.hash, path: formatPath(ecdsa.path) };

/** The inputs of the signing protocol, as this host computed them. All of them are public. */
export interface EcdsaRequest extends EcdsaOptions {
  readonly suite: EcdsaSuiteName;
  readonly digest: Uint8Array;
  /** The scalar that signers add to their shares. It is 0 for the empty path. */
  readonly tweak: bigint;
  /** The compressed point `groupKey + tweak * G`, which verifies the signature. */
  readonly publicKey: Uint8Array;
}

/**
 * Hashes the message and derives the key.
 * @returns undefined if the key is not an ECDSA key.
 * @throws BAD_MESSAGE if the options do not fit the key; the errors of `messageDigest` and
 * `deriveKey`.
 */
export function prepareEcdsa(
  key: Pick<KeyInfo, 'suite' | 'keyId' | 'groupKey'>,
  message: Message,
  ecdsa: EcdsaOptions | undefined,
): EcdsaRequest | undefined {
  const { suite } = key;
  if (!optionsFitSuite({ suite, ecdsa })) throw new BzzzError('BAD_MESSAGE', OPTIONS_MISMATCH);
  if (ecdsa === undefined || !isEcdsaSuite(suite)) return undefined;
  assert(message instanceof Uint8Array, 'an ECDSA message must be in memory');
  const { hash, path } = ecdsa;
  const { tweak, publicKey } = deriveKey(key, path);
  return { suite, hash, path, digest: digestOf(suite, hash, message), tweak, publicKey };
}

/** Like `messageDigest`, but its error names the option that an Ethereum message lacks. */
function digestOf(suite: EcdsaSuiteName, hash: EcdsaHash, message: Uint8Array): Uint8Array {
  try {
    return messageDigest(hash, message);
  } catch (thrown) {
    const miss = suite === 'ecdsa-secp256k1' ? findNearMiss({ message }, hash) : undefined;
    if (miss === undefined || !(thrown instanceof BzzzError)) throw thrown;
    throw new BzzzError(thrown.code, thrown.message, { why: miss.problem, hint: miss.hint });
  }
}

/** Adds the signing account to the fields of an Ethereum message. Nonces count per account. */
export function withAccount(
  parsed: ParsedMessage,
  { publicKey, path }: EcdsaRequest,
): ParsedMessage {
  if (!parsed.form.startsWith('eth-')) return parsed;
  const account = { account: ethereumAddress(publicKey), path: formatPath(path) };
  return { ...parsed, fields: { ...parsed.fields, ...account } };
}

/**
 * Verifies a signature as a user may have it. Without a recovery id (in DER or as 64 bytes), either
 * form of s is valid, as in OpenSSL. With a recovery id, or Ethereum's `v` of 27 or 28, s must be
 * low.
 * @throws the errors of `messageDigest`.
 */
export function verifyAnyEncoding(
  { suite, publicKey, hash }: Pick<EcdsaRequest, 'suite' | 'publicKey' | 'hash'>,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const digest = messageDigest(hash, message);
  const raw = signatureFromDer(signature) ?? signature;
  const [compact, last] = [raw.subarray(0, 64), raw[64]];
  if (raw.length === 64) return verifyDigest(suite, publicKey, digest, compact);
  if (raw.length !== 65 || last === undefined) return false;
  const id = last >= 27 ? last - 27 : last;
  return verifyEcdsa(suite, publicKey, hash, message, Uint8Array.of(...compact, id));
}
