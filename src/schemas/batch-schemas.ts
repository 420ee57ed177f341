/**
 * The schemas of `POST /v1/batch` (base/batches.ts). They check only the envelope, so that an invalid
 * request fails alone.
 * @module
 */
import { z } from 'zod';
import { BATCH_REQUESTS, BATCH_ROUTES, BATCHED_HEADERS } from '../base/batches.ts';

/** As for a request's line and headers outside a batch, plus a signed request in the query. */
const MAX_TEXT_LENGTH = 32_768;

const text = z.string().max(MAX_TEXT_LENGTH);
const index = z.int().min(0);

const batchedRequest = z.strictObject({
  method: text,
  path: text.meta({ description: `With the query string. Routes: ${BATCH_ROUTES.join(', ')}` }),
  headers: z
    .record(text, text)
    .optional()
    .meta({ description: `Any of ${BATCHED_HEADERS.join(', ')}` }),
  body: z.unknown().optional().meta({ description: 'JSON body' }),
  bytes: z.string().optional().meta({ description: 'Binary body, in base64' }),
  evidence: index.optional().meta({ description: "Position in the batch's `evidence`" }),
});
export type BatchedRequest = z.output<typeof batchedRequest>;

export const batchRequest = z.strictObject({
  requests: z.array(batchedRequest).min(1).max(BATCH_REQUESTS),
  evidence: z.array(z.string()).max(BATCH_REQUESTS).optional().meta({
    description: "Users' signed requests that each cover several signatures, in base64",
  }),
});

export const batchLine = z.strictObject({
  index: index.meta({ description: 'Position in `requests`' }),
  status: z.int(),
  headers: z.record(z.string(), z.string()).optional(),
  body: z.unknown().meta({ description: 'The same as outside a batch' }),
});

const POSITION = `\\d{1,${String(BATCH_REQUESTS - 1).length}}`;
const POSITIONS = new RegExp(`^${POSITION}(?:,${POSITION}){0,${BATCH_REQUESTS - 1}}$`);

export const cancelQuery = z.strictObject({
  indexes: z
    .string()
    .regex(POSITIONS, 'a comma-separated list of positions in `requests`')
    .transform((list) => list.split(',').map(Number)),
});
