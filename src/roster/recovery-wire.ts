/**
 * The RPC with which hosts collect the signatures for a recovery. A recovery is an entry in the
 * cluster's membership log that replaces the voters after a majority of them is lost. The request
 * identifies the recovery and carries the signatures that the sender has collected. The response
 * carries those that the receiver has collected. Each side verifies every signature that it
 * receives.
 * @module
 */

import { z } from 'zod';
import { field, wireObject } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { messageCodec, rpc } from '../base/rpc.ts';
import { rosterField } from './fields.ts';

const SIGNATURE_BYTES = 512;
const signature: z.ZodType<Uint8Array> = field.bytesUpTo(SIGNATURE_BYTES);
const signatures = z.array(signature).max(LIMITS.parties).readonly();
const prev: z.ZodType<Uint8Array> = rosterField.hash;
const requestSchema = wireObject({
  v: z.literal(1),
  voters: z.array(rosterField.peerId).min(1).max(LIMITS.parties).readonly(),
  prev,
  /** The hosts that a rollback excludes. */
  without: z.array(field.peerId).max(LIMITS.rosterMembers).readonly().exactOptional(),
  signatures,
});
const responseSchema = wireObject({ v: z.literal(1), signatures });
const MESSAGE_BYTES = 16_384;

export const recoverRpc = rpc(
  'roster/recover',
  messageCodec('recovery request', requestSchema, MESSAGE_BYTES),
  messageCodec('recovery response', responseSchema, MESSAGE_BYTES),
);
