/**
 * The statement that each party signs about a new key or epoch, after its share is on disk. The
 * equal statements of all parties make the certificate. Also has the parts that all messages of a
 * key generation share.
 *
 * The schemas here accept points and scalars that are invalid, up to a maximum length. The suite
 * checks them later: only a message that can be decoded can be used as evidence against its author.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes, fromHex, taggedHash } from '../../base/bytes.ts';
import { decode, field } from '../../base/codec.ts';
import type { OpenedEnvelope } from '../../base/envelope.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { ELEMENT_BYTES } from '../suite-sizes.ts';
import type { DkgPublic } from '../suites/types.ts';

/** "My share of this key is on disk." */
export interface Statement extends DkgPublic {
  readonly v: 1;
  readonly sid: SessionId;
  readonly keyId: KeyId;
  /** Hash of the session id and all first-round messages. */
  readonly transcript: Uint8Array;
}

/** The first fields of every message of a key generation. */
export const head = { v: z.literal(1), sid: field.hash<SessionId>() };
/** An encoded point or scalar. */
export const element = field.bytesUpTo(ELEMENT_BYTES);
/** One more than the valid maximum, so that a raised threshold can be decoded and blamed. */
export const elements = z.array(element).max(LIMITS.parties + 1);

/** Accepts no unknown fields, because a certificate must mean the same to every version. */
export const statementSchema = z.strictObject({
  ...head,
  keyId: field.hash<KeyId>(),
  groupKey: element,
  commitments: elements,
  verifyingShares: elements,
  transcript: field.bytes(32),
});

/** Signature domain of one kind of message in one cluster. */
export const keygenDomain = (clusterId: ClusterId, kind: string): string =>
  `bzzz/${clusterId}/keygen/${kind}/1`;

/** A message with a valid signature and schema. */
export interface Signed<P> {
  readonly author: PeerId;
  readonly payload: P;
  /** The signed bytes. */
  readonly bytes: Uint8Array;
  readonly envelope: Uint8Array;
}

/** Opens an envelope as one kind of message. @throws BAD_MESSAGE: signature, domain or schema. */
export function openSigned<P>(
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope,
  kind: string,
  schema: z.ZodType<P>,
  bytes: Uint8Array,
): Signed<P> {
  if (bytes.length > LIMITS.sessionMessageBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about new shares (${kind}) is too long: ${bytes.length} bytes`,
    );
  }
  const { signer, payload } = open(keygenDomain(clusterId, kind), bytes);
  return {
    author: signer,
    payload: decode(
      `a message about new shares (${kind})`,
      schema,
      payload,
      LIMITS.sessionMessageBytes,
    ),
    bytes: payload,
    envelope: bytes,
  };
}

/** Opens a signed statement. @throws BAD_MESSAGE. */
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
  assert(sidBytes !== undefined, 'a session id is hex');
  return taggedHash('bzzz/keygen/transcript/1', sidBytes, ...round1.map(({ hash }) => hash));
}

/** An import is the only session without first-round messages. */
export const isImportTranscript = (sid: SessionId, transcript: Uint8Array): boolean =>
  equalBytes(transcript, transcriptOf(sid, []));
