/**
 * Wire format of requests to the leader. One such request changes the roster, the cluster's
 * membership log, in which each entry starts a new epoch. Its response includes the entries that
 * the requester lacks, which saves a separate roster sync.
 * @module
 */

import { z } from 'zod';
import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { field, wireObject } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { messageCodec } from '../base/rpc.ts';
import { type Change, changeSchema, endorsementsSchema } from '../roster/entry.ts';

export const LEADER_TOPICS = {
  propose: 'election/propose',
  transfer: 'election/transfer',
  stepDown: 'election/step-down',
  certificate: 'election/certificate',
} as const;

/** The longest wait that a requester may ask for, in ms. */
export const MAX_WAIT_MS = 60_000;

/**
 * A trigger names the reason for an election. The limit leaves room for new names.
 */
const MAX_TRIGGER_LENGTH = 32;

const proposeSchema = wireObject({
  change: changeSchema,
  invitationId: field.bytes(16).nullable(),
  endorsements: endorsementsSchema.exactOptional(),
  /** Epoch of the requester's roster. */
  have: field.epoch,
  waitMs: z.int().min(0).max(MAX_WAIT_MS),
});
const proposedSchema = wireObject({
  epoch: field.epoch,
  entries: z
    .array(field.bytesUpTo(LIMITS.rosterEntryBytes))
    .max(LIMITS.rosterEntriesPerFrame)
    .readonly(),
});
const transferSchema = wireObject({ to: field.peerId.nullable(), force: z.boolean() });
const termSchema = wireObject({ term: field.term });
const certificateSchema = wireObject({
  certificate: field.bytesUpTo(LIMITS.leaderCertificateBytes).nullable(),
  trigger: z.string().max(MAX_TRIGGER_LENGTH).exactOptional(),
});

export interface CertificateResponse {
  readonly certificate: Uint8Array | null;
  /** The reason for the election. Only the leader sends it. */
  readonly trigger?: string;
}

export interface ProposeRequest {
  readonly change: Change;
  readonly invitationId: Uint8Array | null;
  readonly endorsements?: readonly Uint8Array[];
  readonly have: Epoch;
  /** How long the requester will wait for the response. */
  readonly waitMs: number;
}

export interface ProposeResponse {
  readonly epoch: Epoch;
  /** The entries after `have`, as many as fit. */
  readonly entries: readonly Uint8Array[];
}

export interface TransferRequest {
  readonly to: PeerId | null;
  readonly force: boolean;
}

/** Encoders and decoders of the message bodies. */
export const leaderWire = {
  propose: messageCodec<ProposeRequest>(
    'membership change request',
    proposeSchema,
    LIMITS.rosterEntryBytes,
  ),
  proposed: messageCodec<ProposeResponse>(
    'membership change response',
    proposedSchema,
    LIMITS.rosterFrameBytes,
  ),
  transfer: messageCodec<TransferRequest>('transfer request', transferSchema, 256),
  /**
   * A message that holds only a term. It requests the certificate (the signed votes) of that term's
   * leader, or reports the term that a transfer or step-down ended.
   */
  term: messageCodec<{ readonly term: Term }>('term', termSchema, 64),
  certificate: messageCodec<CertificateResponse>(
    'leader certificate response',
    certificateSchema,
    LIMITS.leaderCertificateBytes + 128,
  ),
};
