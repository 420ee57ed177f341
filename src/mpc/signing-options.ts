/**
 * The wire form of a signing request's hash and derivation path, in proposals and result records.
 * It differs between the suites, so other code reads it only through {@link optionsOf}.
 * @module
 */

import { z } from 'zod';
import { ECDSA_HASHES, type EcdsaHash } from '../formats/types.ts';
import { formatPath } from '../threshold/derivation/path.ts';
import {
  isDerivationSuite,
  isEcdsaSuite,
  isFrostSuite,
  type SuiteName,
} from '../threshold/suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../threshold/suite-sizes.ts';
import type { SigningOptions, WireOptions } from './types.ts';

const steps = z.array(z.int().min(0).max(MAX_PATH_INDEX)).max(MAX_PATH_STEPS);

/** The schemas of {@link WireOptions}. Each request has exactly one encoding. */
export const wireOptionFields = {
  ecdsa: z.strictObject({ hash: z.enum(ECDSA_HASHES), path: steps.readonly() }).exactOptional(),
  frost: z.strictObject({ path: steps.min(1).readonly() }).exactOptional(),
};

export const optionsOf = ({ ecdsa, frost }: WireOptions): SigningOptions => ({
  hash: ecdsa?.hash,
  path: (ecdsa ?? frost)?.path ?? [],
});

/** The inverse of {@link optionsOf}. */
export function wireOptions({ hash, path }: SigningOptions): WireOptions {
  if (hash !== undefined) return { ecdsa: { hash, path } };
  return path.length === 0 ? {} : { frost: { path } };
}

/** Whether exactly the ECDSA suites have a hash, and only suites with derivation have a path. */
export function optionsFitSuite(wire: WireOptions & { readonly suite: SuiteName }): boolean {
  const { suite, ecdsa, frost } = wire;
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
