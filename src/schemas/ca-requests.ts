/**
 * The requests to managed certificate authorities (CAs) that both a host and the API agent validate.
 * @module
 */
import { z } from 'zod';
import { text } from '../base/api-schemas.ts';
import { CONSTRAINT_ENCODING } from '../base/previous-release.ts';
import { PAGE } from '../ca/service/messages.ts';
import { CA_LIMITS, ROUTINE_REASONS } from '../ca/types.ts';
import { createKeyRequest, meta, signRequest } from '../mpc/api/requests.ts';

const values = z.array(z.string().max(256)).max(64).optional();
const lifetime = z.string().max(32).optional();

export const createCaRequest = createKeyRequest
  .omit({ ca: true })
  .partial({ suite: true, threshold: true })
  .extend({
    names: values.meta({ description: 'Names that an X.509 CA may certify, such as *.lab' }),
    principals: values.meta({ description: 'Login names that an SSH CA may certify' }),
    max: lifetime.meta({ description: 'Longest lifetime of a manual certificate, such as 90d' }),
    acme: lifetime.meta({ description: 'Enables ACME, for certificates with this lifetime' }),
    challenges: values,
    wildcards: z.boolean().optional(),
    subject: text(1_024).optional(),
    url: text(256).optional(),
    nameConstraints: z.boolean().optional().meta({
      description:
        'Confines an X.509 root to the domains in the rules and the URL, permanently (default: true)',
    }),
    constraintEncoding: z
      .literal(CONSTRAINT_ENCODING.constraintEncoding)
      .optional()
      .meta({ deprecated: true }),
  });

export const serialsField = z.array(text(64)).max(CA_LIMITS.serialsPerRequest).default([]).meta({
  description: 'Lowercase hex without leading zero bytes for X.509, and decimal for SSH',
});
export const reasonField = z.enum(ROUTINE_REASONS).optional().meta({
  description: "Marks the revocation as routine. Otherwise the CA refuses the certificates' keys.",
});

export const revokeRequest = z.strictObject({
  serials: serialsField,
  reason: reasonField,
  certificates: z.array(z.string()).max(PAGE.items).default([]).meta({
    description: 'Certificates to add to the inventory first, in base64. Also list their serials.',
  }),
  meta,
  timeoutMs: signRequest.shape.timeoutMs,
});
