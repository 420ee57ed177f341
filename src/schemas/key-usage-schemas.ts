/**
 * The API's report of what still depends on a key.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, time, type ViewOf } from '../base/api-schemas.ts';
import { details } from '../mpc/api/responses.ts';

export const keyUsage = z.strictObject({
  key: z.string(),
  keyId: hex,
  requesters: z
    .array(z.strictObject({ peerId, count, lastAt: time, clients: z.array(z.string()) }))
    .meta({ description: 'Hosts that used the key, most recent first. Counts are lower bounds.' }),
  credentialCount: count.meta({ description: 'Lower bound of unexpired certificates and tokens' }),
  credentials: z.array(z.strictObject({ what: z.string(), until: time.nullable() })),
  tokens: z
    .array(z.strictObject({ peerId, name: z.string(), usedAt: time.nullable() }))
    .meta({ description: 'API tokens whose scopes name the key' }),
  users: z
    .array(z.strictObject({ name: z.string(), may: z.array(z.string()) }))
    .optional()
    .meta({
      description: 'Unexpired users whose permissions name the key, with those permissions',
    }),
  pending: z.array(z.strictObject({ sessionId: hex, requester: peerId })),
  searched: z.array(z.strictObject({ peerId, since: time.nullable() })).meta({
    description: 'Audit logs that were read. `since` is null if one goes back to the key creation.',
  }),
  unchecked: z
    .array(
      z.strictObject({
        what: z.enum(['audit logs', 'API tokens', 'users', 'host']),
        peerId: peerId.optional(),
        reason: z.string(),
      }),
    )
    .meta({ description: 'Sources that could not be read, and that may hide further use' }),
  details: details.meta({ description: 'The report as rows of text' }),
});
export type KeyUsageResponse = ViewOf<typeof keyUsage>;
