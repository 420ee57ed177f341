/**
 * API schemas for bearer tokens and the listener's TLS certificate. `may` lists a token's
 * permissions.
 * @module
 */
import { z } from 'zod';
import { text, time, type ViewOf } from '../../base/api-schemas.ts';
import { LIMITS } from '../../base/limits.ts';

const permissionWord = text(1_100).meta({
  description:
    'Permission: read, sign, sign:KEY, decrypt:KEY, write, write:PATH, write:ADDRESS, approve, replace or operate',
});
export const tokenRequest = z.strictObject({
  may: z.array(permissionWord).min(1).max(32),
  name: z
    .string()
    .regex(
      /^[A-Za-z0-9][\w.-]{0,63}$/,
      'a name that contains only letters, digits, "-", "_" and "."',
    )
    .optional(),
  ttlMs: z
    .int()
    .min(1)
    .max(LIMITS.tokenTtlMs)
    .default(90 * 24 * 3_600_000),
});
export type TokenRequest = ViewOf<typeof tokenRequest>;
export const token = z.strictObject({
  id: z.string(),
  name: z.string(),
  may: z.array(z.string()),
  createdAt: time,
  expiresAt: time,
  usedAt: time.nullable(),
  suspended: z
    .literal(true)
    .optional()
    .meta({ description: 'Present if the token was restored and is refused until `bzzz resume`' }),
});
export type TokenView = ViewOf<typeof token>;
export const createTokenResponse = z.strictObject({ ...token.shape, token: z.string() });

export const certificate = z.strictObject({
  certificate: z
    .string()
    .meta({ description: 'TLS certificate in PEM format, for API clients to trust' }),
  pin: z
    .string()
    .meta({ description: 'Public key hash to pass to `curl --pinnedpubkey` after `sha256//`' }),
  endpoints: z.array(z.string()).meta({ description: 'Addresses of the listener, as `host:port`' }),
});
