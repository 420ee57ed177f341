/**
 * The schemas of the options in signing-options.ts. They are apart from it, so that `bzzz sign` can
 * compute a request ID without loading zod.
 * @module
 */

import { z } from 'zod';
import { field } from '../base/codec.ts';
import { ECDSA_HASHES } from '../formats/types.ts';
import { MAX_PATH_INDEX, MAX_PATH_STEPS } from '../threshold/suite-sizes.ts';

const steps = z.array(z.int().min(0).max(MAX_PATH_INDEX)).max(MAX_PATH_STEPS);

const merkleRoot: z.ZodType<Uint8Array> = field.bytes(32).or(field.bytes(0));

/** The schemas of `WireOptions`. Each request has exactly one encoding. */
export const wireOptionFields = {
  ecdsa: z.strictObject({ hash: z.enum(ECDSA_HASHES), path: steps.readonly() }).exactOptional(),
  frost: z.strictObject({ path: steps.min(1).readonly() }).exactOptional(),
  taproot: z.strictObject({ path: steps.readonly(), merkleRoot }).exactOptional(),
};
