/**
 * The wire form of a signing request's hash and derivation path, in proposals and result records.
 * It differs between the suites, so other code reads it only through {@link optionsOf}.
 * @module
 */

import { toHex } from '../base/bytes.ts';
import type { EcdsaHash } from '../formats/types.ts';
import { formatPath } from '../threshold/derivation/path.ts';
import {
  isDerivationSuite,
  isEcdsaSuite,
  isFrostSuite,
  type SuiteName,
} from '../threshold/suite-names.ts';
import type { SigningOptions, WireOptions } from './types.ts';

export const optionsOf = ({ ecdsa, frost, taproot }: WireOptions): SigningOptions => ({
  hash: ecdsa?.hash,
  path: (ecdsa ?? frost)?.path ?? [],
  ...taproot,
});

/** Equal for equal options. */
export const optionsText = ({ hash, path, merkleRoot }: SigningOptions): string =>
  `${hash} ${formatPath(path)} ${merkleRoot && toHex(merkleRoot)}`;

/** The inverse of {@link optionsOf}. */
export function wireOptions({ hash, path, merkleRoot }: SigningOptions): WireOptions {
  if (merkleRoot !== undefined) return { taproot: { path, merkleRoot } };
  if (hash !== undefined) return { ecdsa: { hash, path } };
  return path.length === 0 ? {} : { frost: { path } };
}

/** Whether exactly the ECDSA suites have a hash, and only suites with derivation have a path. */
export function optionsFitSuite(wire: WireOptions & { readonly suite: SuiteName }): boolean {
  const { suite, ecdsa, frost, taproot } = wire;
  if (taproot !== undefined && (suite !== 'secp256k1-tr' || frost !== undefined)) return false;
  if ((ecdsa !== undefined) !== isEcdsaSuite(suite)) return false;
  if (frost !== undefined && !isFrostSuite(suite)) return false;
  return isDerivationSuite(suite) || optionsOf(wire).path.length === 0;
}
export const OPTIONS_MISMATCH = 'hash and path do not match the suite';

/**
 * Formats the options for responses, audit rows and policy programs. Only ECDSA requests show the
 * empty path.
 */
export function optionFields({ hash, path }: SigningOptions): {
  readonly hash?: EcdsaHash;
  readonly path?: string;
} {
  if (hash !== undefined) return { hash, path: formatPath(path) };
  return path.length === 0 ? {} : { path: formatPath(path) };
}
