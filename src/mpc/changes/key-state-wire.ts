/**
 * Wire format of the topic `mpc/key-state`, on which two hosts compare their state of one key. If
 * the states differ, the hosts exchange certificates (their signed records of the key's history).
 * @module
 */

import { z } from 'zod';
import type { KeyId, SessionId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { confirmationList } from '../certificate/confirmation.ts';
import { MAX_VOTE_BYTES } from '../certificate/consents.ts';
import { MAX_CHANGES } from '../certificate/encoding.ts';
import { packedProofs } from '../certificate/state-proof.ts';

/**
 * Maximum number of consents (signed operator approvals of a change) that one host contributes to
 * merging two branches of a forked key history.
 */
const RESOLUTION_CONSENTS = MAX_CHANGES + 1;

/** A host's configuration hash, and the id of the session that created the current shares. */
const stateSchema = wireObject({
  config: field.hash<string>(),
  link: field.hash<SessionId>(),
  /** The configuration comes from a backup, and is unconfirmed. */
  isRestored: z.literal(true).exactOptional(),
});
export type KeyState = z.infer<typeof stateSchema>;

const bytesUpTo = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);
const certificate = bytesUpTo(LIMITS.recordBytes).exactOptional();
/** The confirmations of the sender's state. */
const confirmations = confirmationList.exactOptional();
/** The state proofs that the sender has, if the key is protected. */
const proofs = packedProofs.exactOptional();

const requestSchema = wireObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  state: stateSchema,
  /** The sender's certificate, which the receiver applies before it responds. */
  certificate,
  confirmations,
  proofs,
  /** Requests the receiver's consents for resolving a fork. */
  wantsConsents: z.literal(true).exactOptional(),
});
export type KeyStateRequest = z.infer<typeof requestSchema>;

const responseSchema = wireObject({
  v: z.literal(1),
  /** Null if the responder does not know the key. */
  state: stateSchema.nullable(),
  /** Present if the state differs from the requester's. */
  certificate,
  confirmations,
  proofs,
  consents: z.array(bytesUpTo(MAX_VOTE_BYTES)).max(RESOLUTION_CONSENTS).readonly().exactOptional(),
});
export type KeyStateResponse = z.infer<typeof responseSchema>;

export const keyStateWire = {
  request: (request: Omit<KeyStateRequest, 'v'>) => encode({ v: 1, ...request }),
  readRequest: (bytes: Uint8Array) =>
    decode('key state request', requestSchema, bytes, LIMITS.directFrameBytes),
  response: (response: Omit<KeyStateResponse, 'v'>) => encode({ v: 1, ...response }),
  readResponse: (bytes: Uint8Array) =>
    decode('key state response', responseSchema, bytes, LIMITS.directFrameBytes),
} as const;
