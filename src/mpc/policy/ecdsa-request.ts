/**
 * The part of a signing request that only ECDSA keys have: the digest, the Ethereum account and the
 * encodings of a signature.
 * @module
 */
import { assert, BzzzError } from '../../base/errors.ts';
import { findNearMiss } from '../../formats/ethereum/near-miss.ts';
import type { EcdsaHash, ParsedMessage } from '../../formats/types.ts';
import { type DerivationPath, formatPath } from '../../threshold/derivation/path.ts';
import type { EcdsaSuiteName } from '../../threshold/suite-names.ts';
import { verifyDigest, verifyEcdsa } from '../../threshold/suites/ecdsa.ts';
import { messageDigest, signatureFromDer } from '../../threshold/suites/ecdsa-encoding.ts';
import type { Derivation, Message } from '../../threshold/types.ts';
import { ethereumAddress } from '../keys/public-formats.ts';

/** The inputs of the signing protocol, as this host computed them. All of them are public. */
export interface EcdsaRequest extends Pick<Derivation, 'tweak' | 'publicKey'> {
  readonly suite: EcdsaSuiteName;
  readonly hash: EcdsaHash;
  readonly digest: Uint8Array;
}

/** @throws the errors of `messageDigest`. */
export function prepareEcdsa(
  suite: EcdsaSuiteName,
  hash: EcdsaHash,
  message: Message,
  { tweak, publicKey }: Derivation,
): EcdsaRequest {
  assert(message instanceof Uint8Array, 'an ECDSA message must be in memory');
  return { suite, hash, digest: digestOf(suite, hash, message), tweak, publicKey };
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
  publicKey: Uint8Array,
  path: DerivationPath,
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
