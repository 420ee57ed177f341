/**
 * The statement of the result that each participant signs at the end of a key generation, refresh
 * or reshare, once its new share is on disk. Identical statements from all participants make up one
 * entry of the key's certificate, its signed public record. This file also has the schema fields
 * and signature check that all distributed key generation (DKG) messages share.
 *
 * The schemas check only the length of points and scalars. The ciphersuite validates their values
 * later, because an invalid message must still be decodable to serve as evidence against its
 * author.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes, fromHex, taggedHash } from '../../base/bytes.ts';
import { decode, field } from '../../base/codec.ts';
import type { OpenedEnvelope } from '../../base/envelope.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ELEMENT_BYTES } from '../../threshold/suite-sizes.ts';
import type { DkgPublic } from '../../threshold/types.ts';

/** A participant's declaration that it has stored its share of this key. */
export interface Statement extends DkgPublic {
  readonly v: 1;
  readonly sid: SessionId;
  readonly keyId: KeyId;
  /** Hash of the session id and all first-round messages. */
  readonly transcript: Uint8Array;
}

/** The fields that every DKG message starts with. */
export const messageHeader = { v: z.literal(1), sid: field.hash<SessionId>() };
/** An encoded point or scalar. */
export const element = field.bytesUpTo(ELEMENT_BYTES);
/**
 * Allows one element more than the valid maximum. A participant that tries to raise the threshold
 * sends too many commitments, and its message must be decoded before it can be blamed.
 */
export const elements = z.array(element).max(LIMITS.parties + 1);

/** Rejects unknown fields, because a certificate must mean the same to every host. */
export const statementSchema = z.strictObject({
  ...messageHeader,
  keyId: field.hash<KeyId>(),
  groupKey: element,
  commitments: elements,
  verifyingShares: elements,
  transcript: field.bytes(32),
});

/** Returns the signature domain for one kind of DKG message in one cluster. */
export const keygenDomain = (clusterId: ClusterId, kind: string): string =>
  `bzzz/${clusterId}/keygen/${kind}/1`;

/** A message whose signature and schema have been verified. */
export interface Signed<P> {
  readonly author: PeerId;
  readonly payload: P;
  /** The encoded payload, which the signature covers. */
  readonly bytes: Uint8Array;
  readonly envelope: Uint8Array;
}

/**
 * Verifies and decodes a DKG message.
 * @throws BAD_MESSAGE for a wrong signature, domain or schema.
 */
export function openSigned<P>(
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope,
  kind: string,
  schema: z.ZodType<P>,
  bytes: Uint8Array,
): Signed<P> {
  if (bytes.length > LIMITS.sessionMessageBytes) {
    throw new BzzzError('BAD_MESSAGE', `DKG ${kind} message is too large: ${bytes.length} bytes`);
  }
  const { signer, payload } = open(keygenDomain(clusterId, kind), bytes);
  return {
    author: signer,
    payload: decode(`DKG ${kind} message`, schema, payload, LIMITS.sessionMessageBytes),
    bytes: payload,
    envelope: bytes,
  };
}

/**
 * Verifies and decodes a signed statement.
 * @throws BAD_MESSAGE.
 */
export const openStatement = (
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope,
  bytes: Uint8Array,
): Signed<Statement> => openSigned(clusterId, open, 'statement', statementSchema, bytes);

/** Hashes the first-round messages of a DKG session. Every statement includes this hash. */
export function transcriptOf(
  sid: SessionId,
  round1: readonly { readonly hash: Uint8Array }[],
): Uint8Array {
  const sidBytes = fromHex(sid);
  assert(sidBytes !== undefined, 'session ID must be hexadecimal');
  return taggedHash('bzzz/keygen/transcript/1', sidBytes, ...round1.map(({ hash }) => hash));
}

/** Whether a transcript hash is that of a key import, which covers no first-round messages. */
export const isImportTranscript = (sid: SessionId, transcript: Uint8Array): boolean =>
  equalBytes(transcript, transcriptOf(sid, []));
