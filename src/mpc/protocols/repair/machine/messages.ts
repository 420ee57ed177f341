/**
 * Wire messages of share repair, in which some of a key's share holders (the helpers) reconstruct
 * the share that another holder (the receiver) has lost. Each message is a signed envelope. The
 * signature covers the cluster and the message kind, and the payload contains the session id, so a
 * message cannot be replayed elsewhere.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, PeerId, SessionId } from '../../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import type { OpenedEnvelope } from '../../../../base/envelope.ts';
import { BzzzError } from '../../../../base/errors.ts';
import { LIMITS } from '../../../../base/limits.ts';
import type { Signer } from '../../../../base/ports.ts';
import { reveal, Secret } from '../../../../threshold/secret.ts';
import { ELEMENT_BYTES } from '../../../../threshold/suite-sizes.ts';

interface Header {
  readonly v: 1;
  readonly sid: SessionId;
}

/** Helper to helper: one additive part of the sender's Lagrange-weighted share. */
interface Delta extends Header {
  /** Index of the receiving helper. */
  readonly to: number;
  readonly part: Secret;
  /**
   * The session that dealt the sender's share. Absent if the key still has its original shares.
   */
  readonly link?: SessionId;
}

/** Helper to receiver: the sum of the deltas that the helper received. */
interface Sigma extends Header {
  readonly part: Secret;
}

/** Receiver to all: the repaired share is on disk and matches its public verifying share. */
type Done = Header;

const REPAIR_REFUSALS = [
  /** `evidence` is a delta or sigma that is not a valid scalar. */
  'bad-part',
  /**
   * The parts are valid scalars, but they come from shares that different sessions dealt, or do not
   * add up to the lost share.
   */
  'mismatch',
  'deadline',
  'disk',
  'cancelled',
] as const;
export type RepairRefusal = (typeof REPAIR_REFUSALS)[number];

/** Ends the session for all participants. */
interface Refusal extends Header {
  readonly reason: RepairRefusal;
  /** The signed message that contains the invalid part. Null for all other reasons. */
  readonly evidence: Uint8Array | null;
}

/** The payload of each kind of message. */
export interface Payloads {
  readonly delta: Delta;
  readonly sigma: Sigma;
  readonly done: Done;
  readonly refusal: Refusal;
}
export type RepairKind = keyof Payloads;

const KINDS = ['delta', 'sigma', 'done', 'refusal'] as const;
/** Maximum size of a signed message. */
const MESSAGE_BYTES = 8_192;
const header = { v: z.literal(1), sid: field.hash<SessionId>() };
const part = field.bytesUpTo(ELEMENT_BYTES).transform((bytes) => new Secret(bytes));
const envelope = field.bytesUpTo(MESSAGE_BYTES);

const schemas: { readonly [K in RepairKind]: z.ZodType<Payloads[K]> } = {
  delta: wireObject({
    ...header,
    to: z.int().min(1).max(LIMITS.parties),
    part,
    link: field.hash<SessionId>().exactOptional(),
  }),
  sigma: wireObject({ ...header, part }),
  done: wireObject(header),
  refusal: wireObject({
    ...header,
    reason: z.enum(REPAIR_REFUSALS),
    evidence: field.bytesUpTo(MESSAGE_BYTES / 2).nullable(),
  }),
};
const packetSchema = wireObject({ kind: z.enum(KINDS), body: envelope });

export const repairDomain = (clusterId: ClusterId, kind: RepairKind): string =>
  `bzzz/${clusterId}/repair/${kind}/1`;

/** A message whose signature and schema have been verified. */
export interface OpenedMessage<K extends RepairKind> {
  readonly author: PeerId;
  readonly payload: Payloads[K];
  readonly envelope: Uint8Array;
}

export interface OpenDeps {
  readonly clusterId: ClusterId;
  readonly open: (domain: string, envelope: Uint8Array) => OpenedEnvelope;
}

const encodePayload = (payload: Payloads[RepairKind]): Uint8Array =>
  encode('part' in payload ? { ...payload, part: reveal(payload.part) } : payload);

/** Signs a message and encodes it as a packet, which has any delta or sigma in plaintext. */
export const signRepair = <K extends RepairKind>(
  { clusterId, signer }: { readonly clusterId: ClusterId; readonly signer: Signer },
  kind: K,
  payload: Payloads[K],
): Uint8Array =>
  encode({ kind, body: signer.seal(repairDomain(clusterId, kind), encodePayload(payload)) });

/** Decodes a packet. @throws BAD_MESSAGE. */
export const unpackRepair = (
  packet: Uint8Array,
): { readonly kind: RepairKind; readonly body: Uint8Array } =>
  decode('repair message', packetSchema, packet, 2 * MESSAGE_BYTES);

/**
 * Decodes and verifies a message of the given kind.
 * @throws BAD_MESSAGE for a bad signature, domain, schema or session.
 */
export function openRepair<K extends RepairKind>(
  { clusterId, open }: OpenDeps,
  sid: SessionId,
  kind: K,
  bytes: Uint8Array,
): OpenedMessage<K> {
  const { signer, payload } = open(repairDomain(clusterId, kind), bytes);
  const read = decode(`repair ${kind} message`, schemas[kind], payload, MESSAGE_BYTES);
  if ((read satisfies Header).sid !== sid) {
    throw new BzzzError('BAD_MESSAGE', `repair ${kind} message belongs to a different session`);
  }
  return { author: signer, payload: read, envelope: bytes };
}
