/**
 * Schemas of the documents about content that only some members can read.
 * @module
 */
import { z } from 'zod';
import { hex, type ViewOf } from '../../base/api-schemas.ts';
import { address } from './schemas.ts';

/** Twice the bytes of a list of readers, and what stands around it. */
const PREAMBLE_DIGITS = 2 * 65_600;

export const unsealRequest = z.strictObject({
  address,
  preamble: z
    .string()
    .max(PREAMBLE_DIGITS)
    .meta({ description: 'what stands in front of the stream, in hex' }),
});
export const unsealed = z.strictObject({
  key: hex.meta({ description: 'the key of the stream' }),
});
export type UnsealedDocument = ViewOf<typeof unsealed>;
