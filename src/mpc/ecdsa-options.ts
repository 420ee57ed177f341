/**
 * The wire form of an ECDSA request's hash and derivation path, in proposals and result records.
 * @module
 */
import { z } from 'zod';
import { ECDSA_HASHES } from '../formats/types.ts';
import { isEcdsaSuite, type SuiteName } from '../threshold/suite-names.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../threshold/suite-sizes.ts';
import type { EcdsaOptions } from './types.ts';

export const ecdsaOptionsSchema = z.strictObject({
  hash: z.enum(ECDSA_HASHES),
  path: z.array(z.int().min(0).max(MAX_PATH_INDEX)).max(MAX_PATH_STEPS).readonly(),
});

interface WithOptions {
  readonly suite: SuiteName;
  readonly ecdsa?: EcdsaOptions | undefined;
}

/** Whether the options are present exactly for an ECDSA suite, with a path only on secp256k1. */
export const optionsFitSuite = ({ suite, ecdsa }: WithOptions): boolean =>
  ecdsa === undefined
    ? !isEcdsaSuite(suite)
    : isEcdsaSuite(suite) && (suite === 'ecdsa-secp256k1' || ecdsa.path.length === 0);
export const OPTIONS_MISMATCH = 'hash and path do not match the suite';

/** Copies the options into a proposal or result record, without the values derived from them. */
export const wireOptions = (ecdsa: EcdsaOptions | undefined): { readonly ecdsa?: EcdsaOptions } =>
  ecdsa === undefined ? {} : { ecdsa: { hash: ecdsa.hash, path: ecdsa.path } };
