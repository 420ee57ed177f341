/**
 * The request to encrypt to a `tdh2` key. The daemon serves it, and a client with a login runs it
 * itself.
 * @module
 */
import { z } from 'zod';
import { decodeField } from '../../base/api-input.ts';
import { LIMITS } from '../../base/limits.ts';

export const base64 = z.string().meta({ description: 'Base64' });
/** The length leaves room for twice the largest plaintext, whose exact limit is checked later. */
export const data = base64.max(2 * LIMITS.plaintextBytes);

export const context = {
  label: z.string().default('').meta({
    description: 'Public name that holders see. Decryption requires the same label.',
  }),
  associatedData: data.default('').meta({
    description: 'Authenticated but not secret, in base64. Decryption requires the same data.',
  }),
};

export const encryptRequest = z.strictObject({ plaintext: data, ...context });

/** @throws BAD_REQUEST for invalid base64. */
export const messageOf = ({
  label,
  plaintext,
  associatedData,
}: z.output<typeof encryptRequest>) => ({
  label,
  plaintext: decodeField('plaintext', plaintext, 'base64'),
  associatedData: decodeField('associatedData', associatedData, 'base64'),
});
