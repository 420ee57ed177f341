/**
 * API schemas for decrypting content that is encrypted for selected members (`sealed` in route
 * names). The client sends the content's header, and gets the content key back.
 * @module
 */
import { z } from 'zod';
import { hex } from '../base/api-schemas.ts';
import { address } from './schemas.ts';

/** The largest header in hex digits: the list of readers plus its framing. */
const PREAMBLE_DIGITS = 2 * 65_600;

export const unsealRequest = z.strictObject({
  address,
  preamble: z
    .string()
    .max(PREAMBLE_DIGITS)
    .meta({ description: 'Hex-encoded header of the encrypted content' }),
});
export const unsealed = z.strictObject({
  key: hex.meta({ description: 'Key that decrypts the content' }),
});
