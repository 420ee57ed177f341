/**
 * The requests with which a host sends a peer the records that the peer lacks.
 *
 * | topic | request | response |
 * | --- | --- | --- |
 * | `records/digests` | the root hash of the records that both should hold | range digests, if it differs |
 * | `records/offer` | the ids of records | which of them the peer lacks |
 * | `records/push` | records | the outcome of each |
 * @module
 */
import { z } from 'zod';
import { TOPIC_BUDGETS, type Topic } from '../../base/budgets.ts';
import { field, wireObject } from '../../base/codec.ts';
import { digestsSchema } from '../../base/reconciliation.ts';
import { messageCodec, type Rpc, rpc } from '../../base/rpc.ts';
import { MAX_KEY_BYTES } from '../rules.ts';
import { ID_BYTES } from '../storage/record-index.ts';

export const OFFER_IDS = 512;
export const PUSH_RECORDS = 32;
/** The values in one message. It has room for the largest record. */
export const PUSH_BYTES = 144 * 1_024;

function define<Request, Response>(
  topic: Topic,
  name: string,
  request: z.ZodType<Request>,
  response: z.ZodType<Response>,
): Rpc<Request, Response> {
  const budget = TOPIC_BUDGETS[topic];
  return rpc(
    topic,
    messageCodec(name, request, budget.request.bytes),
    messageCodec(`${name} response`, response, budget.response.bytes),
  );
}

const v = z.literal(1);
const value: z.ZodType<Uint8Array> = field.bytesUpTo(PUSH_BYTES);
const key: z.ZodType<Uint8Array> = field.bytesUpTo(MAX_KEY_BYTES);
const root: z.ZodType<Uint8Array> = field.bytes(32);
const ids: z.ZodType<Uint8Array> = field
  .bytesUpTo(OFFER_IDS * ID_BYTES)
  .refine(({ length }) => length % ID_BYTES === 0, `expected IDs of ${ID_BYTES} bytes each`);
const wanted: z.ZodType<Uint8Array> = field.bytesUpTo(OFFER_IDS);

export const digestsRpc = define(
  'records/digests',
  'record comparison',
  wireObject({ v, root }),
  wireObject({ v, digests: digestsSchema.nullable() }),
);

/** The ids are concatenated. The response has one byte for each, which is 1 if it is missing. */
export const recordOfferRpc = define(
  'records/offer',
  'record offer',
  wireObject({ v, ids }),
  wireObject({ v, wanted }),
);

/**
 * `declined` means that the record does not fit, and `invalid` that the peer could not verify it.
 * Bytes are the stored value, if it has more than the value that was sent.
 */
const outcome = z.union([z.enum(['stored', 'declined', 'invalid']), value]);
export type PushOutcome = z.infer<typeof outcome>;

export const pushRpc = define(
  'records/push',
  'record push',
  wireObject({
    v,
    records: z.array(wireObject({ key, value, ageMs: field.uint })).max(PUSH_RECORDS),
  }),
  wireObject({ v, outcomes: z.array(outcome).max(PUSH_RECORDS) }),
);
