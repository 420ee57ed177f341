/**
 * Wire format of membership requests, with which a host asks to join or leave the cluster.
 * `petition` is the wire name for such a request, and `sealed` for its signed envelope. A host
 * joins with an invitation, which consists of a token signed by the inviting member and a one-time
 * secret key.
 *
 * | message  | fields                                            | signed by                     |
 * | -------- | ------------------------------------------------- | ----------------------------- |
 * | request  | {v, clusterId, sealed}, wrapping one of the next  |                               |
 * | join     | {kind, token, proof, have, hardened?, recovery?,  | the requesting host           |
 * |          | anchors?}                                         |                               |
 * | leave    | {kind, since, have, endorsement?}                 | the requesting host           |
 * | list     | {kind, token, proof, hash}                        | the requesting host           |
 * | proof    | {v, id, peer, name?}                              | the invitation's one-time key |
 * | response | {v, ok: true, epoch, entries, accessList?}        |                               |
 * |          | or {v, ok: false, error}                          |                               |
 *
 * The signatures on the join and on the proof both reach the voter that decides the request, so
 * that voter need not trust a member that forwards the request. The proof names the peer that may
 * join, and that peer must have signed the request.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, Epoch, PeerId } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import { BzzzError, type ErrorShape } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Signer } from '../base/ports.ts';
import type { Checkpoint } from './chain.ts';
import { endorsementSchema } from './entry.ts';
import { rosterField } from './fields.ts';
import { assertMemberName } from './genesis.ts';
import {
  invitationKeyId,
  type OpenedToken,
  openToken,
  signerOfSecret,
} from './invitation-token.ts';
import type { Ticket } from './tickets.ts';
import { errorForWire, wireErrorSchema } from './wire-error.ts';

const bech32 = z.string().regex(/^[a-z0-9]{1,128}$/);

/** The public half of a recovery key. Only the syntax is checked here. */
export const recoveryKeyText = wireObject({ recipient: bech32, passKey: bech32 });
export type RecoveryKeyText = z.infer<typeof recoveryKeyText>;

/** Trust anchors: what a new host takes from its inviter, and cannot verify itself. */
export interface Anchors {
  readonly checkpoint: Checkpoint;
  /**
   * The newest entry that the host can no longer abandon: the checkpoint until its roster has reached
   * that, and then the roster's head.
   */
  readonly latest: Checkpoint;
  /** The hash of its first access list. */
  readonly accessList?: string;
}

/** A join request whose signatures are verified. A voter has yet to decide on it. */
export interface JoinRequest extends OpenedToken {
  readonly kind: 'join';
  readonly peer: PeerId;
  readonly name?: string;
  /**
   * The epoch (index) of the newest entry in the requester's membership log. The response contains
   * the later entries.
   */
  readonly have: Epoch;
  /** Whether the invitation says that the cluster is hardened. */
  readonly hardened?: boolean;
  /** The peer's line of the recovery list, for an owner who approves a host replacement. */
  readonly recovery?: RecoveryKeyText;
  /** The endorsers check them. */
  readonly anchors?: Anchors;
}

/** A member's request to be removed. */
export interface LeaveRequest {
  readonly kind: 'leave';
  readonly peer: PeerId;
  /**
   * The epoch of the entry that admitted the peer. It prevents a replay of this request after the
   * peer has joined again.
   */
  readonly since: Epoch;
  readonly have: Epoch;
  /** The peer's endorsement of its own removal. Absent before the hardening. */
  readonly endorsement?: Uint8Array;
}

/**
 * An invited host's request for the access list that its invitation names. It is a kind of its own,
 * so that nobody can present it as a request to join.
 */
export interface ListRequest extends Omit<JoinRequest, 'kind'> {
  readonly kind: 'list';
  readonly hash: string;
}

export type MembershipRequest = JoinRequest | LeaveRequest;

export type MembershipResponse =
  | {
      readonly ok: true;
      readonly epoch: Epoch;
      readonly entries: readonly Uint8Array[];
      readonly accessList?: Uint8Array;
    }
  | { readonly ok: false; readonly error: ErrorShape };

/** Maximum size of the signed part of a request. */
const SIGNED_BYTES = 4_096;

const outerSchema = wireObject({
  v: z.literal(1),
  clusterId: field.hash<ClusterId>(),
  sealed: field.bytesUpTo(SIGNED_BYTES),
});

const checkpointSchema = wireObject({ epoch: field.epoch, head: rosterField.hash });

const requestSchema = z.discriminatedUnion('kind', [
  wireObject({
    kind: z.literal('join'),
    token: field.bytesUpTo(SIGNED_BYTES),
    proof: field.bytesUpTo(SIGNED_BYTES),
    have: field.epoch,
    hardened: z.boolean().exactOptional(),
    recovery: recoveryKeyText.exactOptional(),
    anchors: wireObject({
      checkpoint: checkpointSchema,
      latest: checkpointSchema,
      accessList: field.hash().exactOptional(),
    }).exactOptional(),
  }),
  wireObject({
    kind: z.literal('list'),
    token: field.bytesUpTo(SIGNED_BYTES),
    proof: field.bytesUpTo(SIGNED_BYTES),
    hash: field.hash(),
  }),
  wireObject({
    kind: z.literal('leave'),
    since: field.epoch,
    have: field.epoch,
    endorsement: endorsementSchema.exactOptional(),
  }),
]);

const proofSchema = z.strictObject({
  v: z.literal(1),
  id: rosterField.invitationId,
  peer: rosterField.peerId,
  name: rosterField.memberName.exactOptional(),
});

const responseSchema = z.discriminatedUnion('ok', [
  wireObject({
    v: z.literal(1),
    ok: z.literal(true),
    epoch: field.epoch,
    entries: z.array(field.bytesUpTo(LIMITS.rosterEntryBytes)).max(LIMITS.rosterEntriesPerFrame),
    accessList: field.bytesUpTo(LIMITS.rosterFrameBytes).exactOptional(),
  }),
  wireObject({
    v: z.literal(1),
    ok: z.literal(false),
    error: wireErrorSchema,
  }),
]);

const requestDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/petition/1`;
const proofDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/join/1`;

/**
 * @param signer the identity of the joining host.
 * @throws BAD_USAGE if `name` is not a valid host name.
 */
export function encodeJoin(
  ticket: Ticket,
  signer: Signer,
  options: {
    readonly name?: string;
    readonly have: Epoch;
    readonly hardened?: boolean | undefined;
    readonly recovery?: RecoveryKeyText | undefined;
    readonly anchors?: Anchors;
  },
): Uint8Array {
  const { have, name, hardened, recovery, anchors } = options;
  assertMemberName(name);
  const join = {
    kind: 'join',
    ...present(ticket, signer.peerId, name),
    have,
    ...(hardened && { hardened }),
    ...(hardened && recovery && { recovery }),
    ...(hardened && anchors && { anchors }),
  };
  return encodeRequest(ticket.token.clusterId, signer, join);
}

export const encodeListRequest = (ticket: Ticket, signer: Signer, hash: string): Uint8Array =>
  encodeRequest(ticket.token.clusterId, signer, {
    kind: 'list',
    ...present(ticket, signer.peerId),
    hash,
  });

/** Returns a ticket's token, and the proof that `peer` has its secret. */
function present(
  { token, signedToken, secret }: Ticket,
  peer: PeerId,
  name?: string,
): { token: Uint8Array; proof: Uint8Array } {
  const proof = encode({ v: 1, id: token.id, peer, ...(name !== undefined && { name }) });
  return {
    token: signedToken,
    proof: signerOfSecret(secret).seal(proofDomain(token.clusterId), proof),
  };
}

/** @param signer the identity of the leaving member. */
export const encodeLeave = (
  clusterId: ClusterId,
  signer: Signer,
  leave: Pick<LeaveRequest, 'since' | 'have' | 'endorsement'>,
): Uint8Array => encodeRequest(clusterId, signer, { kind: 'leave', ...leave });

function encodeRequest(clusterId: ClusterId, signer: Signer, request: object): Uint8Array {
  const signed = signer.seal(requestDomain(clusterId), encode(request));
  return encode({ v: 1, clusterId, sealed: signed });
}

/**
 * Decodes a request and verifies its signatures.
 * @throws BAD_MESSAGE; INVITATION_FOREIGN if it is for another cluster; INVALID_INVITATION if the
 * token or the proof is invalid.
 */
export function decodeMembershipRequest(
  clusterId: ClusterId,
  bytes: Uint8Array,
): MembershipRequest | ListRequest {
  const outer = decode('membership request', outerSchema, bytes, LIMITS.rosterFrameBytes);
  if (outer.clusterId !== clusterId) {
    throw new BzzzError('INVITATION_FOREIGN', 'the invitation is for a different cluster', {
      why: `the invitation is for cluster ${outer.clusterId}, not ${clusterId}`,
      hint: 'request an invitation from a voter in this cluster',
    });
  }
  const { signer, payload } = openEnvelope(requestDomain(clusterId), outer.sealed);
  const request = decode('membership request', requestSchema, payload, SIGNED_BYTES);
  if (request.kind === 'leave') return { ...request, peer: signer };
  if (request.kind === 'join') return openJoin(clusterId, signer, request);
  const join = { ...request, kind: 'join', have: 0 as Epoch, hardened: true } as const;
  return { ...openJoin(clusterId, signer, join), kind: 'list', hash: request.hash };
}

function openJoin(
  clusterId: ClusterId,
  peer: PeerId,
  join: Extract<z.infer<typeof requestSchema>, { kind: 'join' }>,
): JoinRequest {
  const opened = orInvalid('token', () => openToken(clusterId, join.token));
  const { by, proof } = orInvalid('proof', () => {
    const { signer, payload } = openEnvelope(proofDomain(clusterId), join.proof);
    return { by: signer, proof: decode('join proof', proofSchema, payload, SIGNED_BYTES) };
  });
  if (by !== invitationKeyId(opened.token)) {
    throw invalid("the proof is not signed with the invitation's secret");
  }
  if (!equalBytes(proof.id, opened.token.id))
    throw invalid('the proof is for a different invitation');
  if (proof.peer !== peer) throw invalid(`the proof is for ${proof.peer} but was sent by ${peer}`);
  const { have, hardened = false, recovery, anchors } = join;
  const name = proof.name === undefined ? {} : { name: proof.name };
  const optional = { ...name, ...(recovery && { recovery }), ...(anchors && { anchors }) };
  return { ...opened, kind: 'join', peer, have, hardened, ...optional };
}

/** Errors are sanitized with {@link errorForWire}. */
export function encodeMembershipResponse(response: MembershipResponse): Uint8Array {
  if (response.ok) return encode({ v: 1, ...response });
  return encode({ v: 1, ok: false, error: errorForWire(response.error) });
}

/** @throws BAD_MESSAGE. */
export function decodeMembershipResponse(bytes: Uint8Array): MembershipResponse {
  const response = decode('membership response', responseSchema, bytes, LIMITS.rosterFrameBytes);
  if (!response.ok) return { ok: false, error: BzzzError.fromShape(response.error).toShape() };
  const { epoch, entries, accessList } = response;
  return { ok: true, epoch, entries, ...(accessList && { accessList }) };
}

function orInvalid<T>(what: string, work: () => T): T {
  try {
    return work();
  } catch (cause) {
    throw new BzzzError('INVALID_INVITATION', `invalid ${what} in join request`, {
      why: cause instanceof Error ? cause.message : String(cause),
      cause,
    });
  }
}

const invalid = (why: string): BzzzError =>
  new BzzzError('INVALID_INVITATION', 'invalid join request', { why });
