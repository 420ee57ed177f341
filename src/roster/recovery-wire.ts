/**
 * The RPC with which hosts collect the signatures for a recovery, the roster entry that replaces a
 * lost majority of voters. The request identifies the recovery and carries the sender's signatures.
 * The response carries the receiver's. Each side verifies every signature that it receives.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { rosterField } from './fields.ts';
import type { Consent } from './recovery-rules.ts';

export const RECOVER_TOPIC = 'roster/recover';

const SIGNATURE_BYTES = 512;
const signatures = z.array(field.bytesUpTo(SIGNATURE_BYTES)).max(LIMITS.parties);
const requestSchema = wireObject({
  v: z.literal(1),
  voters: z.array(rosterField.peerId).min(1).max(LIMITS.parties),
  prev: rosterField.hash,
  signatures,
});
const responseSchema = wireObject({ v: z.literal(1), signatures });
const MESSAGE_BYTES = 16_384;

/** A recovery, and the signatures that the sender has collected for it. */
export type RecoveryRequest = Consent & { readonly signatures: readonly Uint8Array[] };

export const encodeAsk = ({ voters, prev, signatures: known }: RecoveryRequest): Uint8Array =>
  encode({ v: 1, voters, prev, signatures: known });

/** @throws BAD_MESSAGE. */
export const decodeAsk = (bytes: Uint8Array): RecoveryRequest =>
  decode('question of a recovery', requestSchema, bytes, MESSAGE_BYTES);

export const encodeSignatures = (known: readonly Uint8Array[]): Uint8Array =>
  encode({ v: 1, signatures: known });

/** @throws BAD_MESSAGE. */
export const decodeSignatures = (bytes: Uint8Array): readonly Uint8Array[] =>
  decode('answer of a survivor', responseSchema, bytes, MESSAGE_BYTES).signatures;
