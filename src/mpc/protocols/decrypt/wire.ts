/**
 * The messages of the topic `mpc/decrypt`. A requester sends `decrypt` to each holder of a key. The
 * holder responds with `partials`, or reports a refusal by throwing.
 * @module
 */
import { z } from 'zod';
import type { KeyId, SessionId } from '../../../base/brands.ts';
import { TOPIC_BUDGETS } from '../../../base/budgets.ts';
import { field, wireObject } from '../../../base/codec.ts';
import { LIMITS } from '../../../base/limits.ts';
import {
  HOST_APPROVAL_MESSAGES as OLD,
  readByPreviousRelease,
} from '../../../base/previous-release.ts';
import { messageCodec, rpc } from '../../../base/rpc.ts';
import { PROOF_BYTES } from '../../../threshold/decrypt/dleq.ts';
import { HASH_BYTES, POINT_BYTES } from '../../../threshold/decrypt/groups.ts';
import type { PartialResult } from '../../../threshold/decrypt/partials.ts';
import type { Evidence } from '../../policy/guard.ts';
import { evidenceSchema } from '../../runtime/users.ts';
import { operationIdSchema, originFields } from '../../sessions/origin.ts';
import type { Origin } from '../../types.ts';
import type { Input } from './request.ts';

export interface DecryptMessage {
  readonly type: 'decrypt';
  readonly keyId: KeyId;
  readonly epoch: number;
  /** The session that dealt the epoch's shares. Two sessions can compete for one epoch. */
  readonly link: SessionId;
  readonly input: Input;
  /** Who made the request, and how much longer that client waits. */
  readonly origin: Origin;
  /** Correlates the hosts' audit entries. */
  readonly operationId?: string;
  /** Only for a guarded key. */
  readonly evidence?: Evidence;
}

type RequestMessage =
  DecryptMessage | { readonly type: typeof OLD.finished; readonly requestId: string };

export type ResponseMessage =
  | { readonly type: 'partials'; readonly partials: readonly PartialResult[] }
  | { readonly type: typeof OLD.waiting | typeof OLD.noted };

const point = field.bytes(POINT_BYTES);
const proof = field.bytes(PROOF_BYTES);

const input = z.union([
  wireObject({ points: z.array(point).min(1).max(LIMITS.decryptPoints) }),
  wireObject({
    header: wireObject({
      label: field.text(LIMITS.labelBytes),
      U: point,
      V: point,
      proof,
      bodyHash: field.bytes(HASH_BYTES),
    }),
  }),
]);

const request = z.discriminatedUnion('type', [
  wireObject({
    type: z.literal('decrypt'),
    keyId: field.hash<KeyId>(),
    epoch: field.uint,
    link: field.hash<SessionId>(),
    input,
    origin: wireObject({
      by: originFields.by,
      remainingMs: readByPreviousRelease(originFields.remainingMs),
    }),
    operationId: operationIdSchema,
    evidence: evidenceSchema.exactOptional(),
  }),
  wireObject({ type: z.literal(OLD.finished), requestId: field.hash<string>() }),
]);

const response = z.discriminatedUnion('type', [
  wireObject({
    type: z.literal('partials'),
    partials: z.array(wireObject({ value: point, proof })).max(LIMITS.decryptPoints),
  }),
  wireObject({ type: z.enum([OLD.waiting, OLD.noted]) }),
]);

const budget = TOPIC_BUDGETS['mpc/decrypt'];

export const decryptRpc = rpc<RequestMessage, ResponseMessage>(
  'mpc/decrypt',
  messageCodec<RequestMessage>('decryption request', request, budget.request.bytes),
  messageCodec<ResponseMessage>('decryption response', response, budget.response.bytes),
);
