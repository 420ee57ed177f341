/**
 * Applies the options of a signing request to its key. The requester chooses the derivation path, and
 * for ECDSA the hash. Every host computes the derived key and the digest from them itself, and never
 * accepts a tweak. A Merkle root comes only from a PSBT (psbt-request.ts).
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { EcdsaHash } from '../../formats/types.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import { parsePath } from '../../threshold/derivation/path.ts';
import { isEcdsaSuite } from '../../threshold/suite-names.ts';
import { frostSuiteOf } from '../../threshold/suites/index.ts';
import type { Derivation, Message, Suites } from '../../threshold/types.ts';
import { OPTIONS_MISMATCH, optionsFitSuite, wireOptions } from '../signing-options.ts';
import type { KeyInfo, SigningOptions } from '../types.ts';
import { type EcdsaRequest, prepareEcdsa, verifyAnyEncoding } from './ecdsa-request.ts';

/** The options as clients send them. */
export interface OptionFields {
  readonly hash?: EcdsaHash | undefined;
  readonly path?: string | undefined;
}

/**
 * Validates a client's options and applies the defaults.
 * @throws NOT_SUPPORTED if the key's suite does not have an option; the errors of `parsePath`.
 */
export function parseOptions(
  { name, suite }: Pick<KeyInfo, 'name' | 'suite'>,
  { hash, path: text }: OptionFields,
): SigningOptions {
  const path = text === undefined ? [] : parsePath(suite, text);
  if (isEcdsaSuite(suite)) return { hash: hash ?? 'sha256', path };
  if (hash === undefined) return { path };
  throw new BzzzError('NOT_SUPPORTED', `cannot choose a hash for key ${name}`, {
    why: `only ECDSA keys have a choice of hash, and this key uses ${suite}`,
    hint: 'omit the hash',
  });
}

/** The options of a request, and the public values that this host computed from them. */
export interface PreparedSigning {
  readonly options: SigningOptions;
  /** The key that signs. For the empty path, it is the group key. */
  readonly derived: Derivation;
  /** Present exactly if the key is an ECDSA key. */
  readonly ecdsa?: EcdsaRequest | undefined;
}

type Key = Pick<KeyInfo, 'suite' | 'keyId' | 'groupKey'>;

/**
 * @throws BAD_MESSAGE if the options do not fit the key; the errors of `deriveKey` and
 * `prepareEcdsa`.
 */
export function prepareSigning(
  key: Key,
  message: Message,
  options: SigningOptions,
): PreparedSigning {
  const { suite } = key;
  if (!optionsFitSuite({ suite, ...wireOptions(options) }))
    throw new BzzzError('BAD_MESSAGE', OPTIONS_MISMATCH);
  const { hash, path, merkleRoot } = options;
  const derived = deriveKey(key, path, merkleRoot);
  const ecdsa =
    hash && isEcdsaSuite(suite) ? prepareEcdsa(suite, hash, message, derived) : undefined;
  return { options, derived, ecdsa };
}

/**
 * Verifies a signature as a user may have it, independently of the signing code.
 * @throws the errors of {@link parseOptions} and {@link prepareSigning}.
 */
export function verifyWithOptions(
  key: Key & Pick<KeyInfo, 'name'>,
  message: Uint8Array,
  signature: Uint8Array,
  fields: OptionFields,
  suites?: Suites,
): boolean {
  const { derived, ecdsa } = prepareSigning(key, message, parseOptions(key, fields));
  if (ecdsa !== undefined) return verifyAnyEncoding(ecdsa, message, signature);
  return frostSuiteOf(key.suite, suites).verify(derived.publicKey, message, signature);
}
