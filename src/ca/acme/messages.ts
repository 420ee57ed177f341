/**
 * The messages from the host that serves an ACME client to the CA's holders.
 * @module
 */

import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS, TOPIC_BUDGETS } from '../../base/budgets.ts';
import { field, wireObject } from '../../base/codec.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { ACME_CHALLENGES } from '../../mpc/policy/formats/x509-limits.ts';
import { certificateField, serialField } from '../state/rows.ts';
import { MAX_NAMES } from './order.ts';
import { FAILURE_TYPES } from './ports.ts';

export const DETAIL_LENGTH = 512;

const keyId = field.hash<KeyId>();
const jws: z.ZodType<Uint8Array> = field.bytesUpTo(API_BUDGETS.acme.request.bytes);

const requestSchema = z.discriminatedUnion('op', [
  wireObject({ op: z.literal('validate'), keyId, jws }),
  wireObject({ op: z.literal('finalize'), keyId, jws }),
  wireObject({ op: z.literal('status'), keyId, serial: serialField }),
]);
export type HolderRequest = z.infer<typeof requestSchema>;

const challengeFields = {
  /** The position of the name in the order. */
  index: field.uint,
  type: z.enum(ACME_CHALLENGES),
};
const MAX_CHALLENGES = MAX_NAMES * ACME_CHALLENGES.length;

const resultSchema = wireObject({
  ...challengeFields,
  failure: wireObject({
    type: z.enum(FAILURE_TYPES),
    detail: field.text(DETAIL_LENGTH),
  }).optional(),
});
/** The outcome of one challenge. */
export type Result = z.infer<typeof resultSchema>;
export type ChallengeId = Pick<Result, 'index' | 'type'>;

const reportSchema = wireObject({
  results: z.array(resultSchema).max(MAX_CHALLENGES),
  /** The probes that are running. Absent if there are none. */
  probing: z.array(wireObject(challengeFields)).max(MAX_CHALLENGES).optional(),
  certificate: certificateField.optional(),
});
/** A holder's state of one order. It is the response to every request. */
export type Report = z.infer<typeof reportSchema>;

export const caAcme = rpc(
  'ca/acme',
  messageCodec('ACME request', requestSchema, TOPIC_BUDGETS['ca/acme'].request.bytes),
  messageCodec('ACME report', reportSchema, TOPIC_BUDGETS['ca/acme'].response.bytes),
);
