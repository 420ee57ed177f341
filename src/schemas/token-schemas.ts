/**
 * API schemas for bearer tokens and the listener's TLS certificate. `may` lists a token's
 * scopes.
 * @module
 */
import { z } from 'zod';
import { permissionSyntax } from '../access/permissions.ts';
import { TOKEN_STATUSES } from '../auth/token-lifecycle.ts';
import { text, time, type ViewOf } from '../base/api-schemas.ts';
import { LIMITS } from '../base/limits.ts';

const permissionWord = text(1_100).meta({
  description: `Scope: ${permissionSyntax('token')}`,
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
export const rotateRequest = z.strictObject({
  ttlMs: z
    .int()
    .min(1)
    .max(LIMITS.tokenTtlMs)
    .optional()
    .meta({ description: 'Lifetime of the new secret. It defaults to that of the old one.' }),
  overlapMs: z
    .int()
    .min(0)
    .default(24 * 3_600_000)
    .meta({ description: 'How long the old secret keeps working, unless it expires sooner' }),
});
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
  status: z.enum(TOKEN_STATUSES).meta({
    description: '`rotated` is an old secret during its overlap',
  }),
  replacedBy: z
    .string()
    .optional()
    .meta({ description: 'For an old secret, the ID of the new one' }),
});
export type TokenView = ViewOf<typeof token>;
export const createTokenResponse = z.strictObject({ ...token.shape, token: z.string() });
export const rotateTokenResponse = z.strictObject({
  ...createTokenResponse.shape,
  overlapEndsAt: time.meta({ description: 'When the old secret stops working' }),
});

export const certificate = z.strictObject({
  certificate: z
    .string()
    .meta({ description: 'TLS certificate in PEM format, for API clients to trust' }),
  pin: z
    .string()
    .meta({ description: 'Public key hash to pass to `curl --pinnedpubkey` after `sha256//`' }),
  endpoints: z.array(z.string()).meta({ description: 'Addresses of the listener, as `host:port`' }),
});
