/**
 * The RPC with which the leader checks, before it admits a new host, whether that host's invitation
 * has been revoked. The leader asks the member that issued the invitation, because only the issuer
 * knows. Putting revocations into the membership log would make all members keep them forever. The
 * response field `standing` is the wire name for the invitation's status. Endorsers use the RPC too
 * (endorsements.ts).
 * @module
 */
import { z } from 'zod';
import { decode, encode, wireObject } from '../base/codec.ts';
import { rosterField } from './fields.ts';

/**
 * `unknown` means that the issuer has no record of the invitation, for example after a restore from
 * a backup.
 */
const TOKEN_STATUSES = ['issued', 'revoked', 'unknown'] as const;
export type TokenStatus = (typeof TOKEN_STATUSES)[number];

const querySchema = wireObject({ v: z.literal(1), id: rosterField.invitationId });
const replySchema = wireObject({ v: z.literal(1), standing: z.enum(TOKEN_STATUSES) });
const MESSAGE_BYTES = 128;

/** @param id 16 bytes. */
export const encodeQuery = (id: Uint8Array): Uint8Array => encode({ v: 1, id });

/** @returns the invitation's id. @throws BAD_MESSAGE. */
export const decodeQuery = (bytes: Uint8Array): Uint8Array =>
  decode('invitation status request', querySchema, bytes, MESSAGE_BYTES).id;

export const encodeReply = (status: TokenStatus): Uint8Array => encode({ v: 1, standing: status });

/** @throws BAD_MESSAGE. */
export const decodeReply = (bytes: Uint8Array): TokenStatus =>
  decode('invitation status response', replySchema, bytes, MESSAGE_BYTES).standing;
