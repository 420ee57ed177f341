/**
 * What party services say to each other, around the messages of the session machines.
 * Changes of keys have a topic of their own, see changes/wire.ts.
 * @module
 */

import { z } from 'zod';
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { fromHex, toHex } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { BzzzError, type ErrorShape, isBadMessage } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { MAX_RETIREMENT_BYTES } from '../certificate/retirement.ts';
import { TOKEN_BYTES } from '../join-token.ts';
import { EVENT_BYTES } from '../sessions/events.ts';
import { SIGNED_META_BYTES } from '../sessions/meta.ts';

/** Of the random id of a token that brings hosts to a waiting key. */
export const JTI_BYTES = 16;
/** SECURITY.md says of each who may ask, and what it costs at most. */
export const TOPICS = {
  /** Request: proposal, join token, the message to sign, what it shows, the first envelope. */
  propose: 'mpc/propose',
  /** Request: the pieces of a message above 1 MiB; answered with how much of it is there. */
  pieces: 'mpc/pieces',
  /** Request: a session id; answered like `propose`, to its parties only. */
  fetch: 'mpc/fetch',
  /** A session id and a machine's envelope. */
  message: 'mpc/msg',
  /** A session id and a reason; counts from its proposer only. */
  cancel: 'mpc/cancel',
  /** Request: keys known, with their epochs; answered with what is newer. */
  certificates: 'mpc/certs',
  /** Request: the state of one key, see exchange/key-state-wire.ts. Tag `keys/3`. */
  keyState: 'mpc/key-state',
  /** Request: nonce commitments ahead of signatures, see nonces/batch.ts. */
  nonces: 'mpc/nonces',
  /** Request: a digest of terms; answered whether an operator brought them. */
  imports: 'mpc/import',
  /** Request: the id of a gathering's token; answered with who is there. */
  join: 'mpc/join',
  /** The word of one host of the first release that a key is retired. */
  retire: 'mpc/retire',
  /** Gossip: proposals and session events; digests, never a message. */
  session: 'mpc/session',
} as const;

const envelope = field.bytesUpTo(LIMITS.sessionMessageBytes);

/** A proposal with all that its parties need to take part. */
export interface ProposeBody {
  readonly v: 1;
  readonly proposal: Uint8Array;
  /** The seats of its parties, see join-token.ts. */
  readonly token: Uint8Array;
  /** The message to sign; null for a key generation. */
  readonly message: Uint8Array | null;
  /** What the message has the hash of. Only for hosts with the tag `forms/1`. */
  readonly shown?: Uint8Array;
  /** In place of a message above 1 MiB. Only for hosts with the tag `forms/1`. */
  readonly pieces?: BlockLocations;
  /** The session that dealt the shares to be used. Only for hosts with the tag `keys/3`. */
  readonly link?: SessionId;
  /** The requester's note, see sessions/meta.ts. Only for hosts with the tag `meta/1`. */
  readonly meta?: Uint8Array;
}

/** Where a message above 1 MiB is. */
export interface BlockLocations {
  /** As dht/blocks/list.ts encodes it. */
  readonly list: Uint8Array;
  /** The hosts that have it, or are getting it. */
  readonly at: readonly PeerId[];
}

/** A proposal on its way to one party. */
export interface ProposeFrame extends ProposeBody {
  /** What the sender's machine has to say about it, if anything: one frame for both. */
  readonly first: Uint8Array | null;
}

/** Pieces of a message, as dht/blocks/list.ts encodes them. */
const list = field.bytesUpTo(LIMITS.contentBytes);

const proposeSchema: z.ZodType<ProposeFrame> = wireObject({
  v: z.literal(1),
  proposal: envelope,
  token: field.bytesUpTo(TOKEN_BYTES),
  message: field.bytesUpTo(LIMITS.signMessageBytes).nullable(),
  shown: field.bytesUpTo(LIMITS.signMessageBytes).exactOptional(),
  pieces: wireObject({
    list,
    at: z
      .array(field.peerId)
      .max(LIMITS.parties + 1)
      .readonly(),
  }).exactOptional(),
  link: field.hash<SessionId>().exactOptional(),
  meta: field.bytesUpTo(SIGNED_META_BYTES).exactOptional(),
  first: envelope.nullable(),
});

const errorSchema = wireObject({
  code: field.text(64),
  message: field.text(512),
  /** Which rule of the policy said no. */
  rule: field.text(32).exactOptional(),
});
const proposeResponseSchema = wireObject({ v: z.literal(1), refusal: errorSchema.nullable() });

const blocksRequestSchema = wireObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  list,
  /** The request is over: the message is not needed any more. */
  isOver: z.boolean(),
});
const progressSchema = wireObject({
  v: z.literal(1),
  have: field.uint,
  isHere: z.boolean(),
  refusal: errorSchema.nullable(),
});

const messageSchema = wireObject({
  v: z.literal(1),
  sid: field.hash<SessionId>(),
  envelope: field.bytesUpTo(LIMITS.sessionMessageBytes),
});
const sidSchema = wireObject({ v: z.literal(1), sid: field.hash<SessionId>() });
const cancelSchema = wireObject({
  v: z.literal(1),
  sid: field.hash<SessionId>(),
  reason: field.text(256),
});
const certsRequestSchema = wireObject({
  v: z.literal(1),
  known: z
    .array(
      wireObject({
        keyId: field.bytes(32),
        epoch: field.uint,
        retired: z.boolean(),
        seq: field.uint.exactOptional(),
        changes: field.uint.exactOptional(),
        digest: field.text(32).exactOptional(),
      }),
    )
    .max(LIMITS.keys),
  range: wireObject({
    after: field.hash<KeyId>().nullable(),
    upTo: field.hash<KeyId>().nullable(),
  }).exactOptional(),
});
/** The key ids that a request covers; null is an open end. Only for hosts with the tag `keys/3`. */
interface KeyRange {
  readonly after: KeyId | null;
  readonly upTo: KeyId | null;
}

/** What a node that asks for certificates has already. */
export interface KnownKey {
  readonly keyId: KeyId;
  readonly epoch: number;
  readonly retired: boolean;
  /** Of its certificate's order, for hosts with the tag `keys/2`; 0 where it is not named. */
  readonly seq?: number;
  /** The number of changes, for hosts with the tag `keys/3`. */
  readonly changes?: number;
  /** Of the configuration and the link, for hosts with the tag `keys/3`. */
  readonly digest?: string;
}

/** What the asker lacks; `more` when not all of it fits. */
export interface CertsResponse {
  readonly v: 1;
  readonly certificates: readonly Uint8Array[];
  readonly retirements: readonly Uint8Array[];
  readonly more: boolean;
  /** The cursor for the next request, if this one had a range. */
  readonly next?: KeyId;
}

const certsResponseSchema: z.ZodType<CertsResponse> = wireObject({
  v: z.literal(1),
  certificates: z.array(field.bytesUpTo(LIMITS.recordBytes)).max(LIMITS.keys).readonly(),
  /** Statements about keys that the asker has, or gets with this answer. */
  retirements: z.array(field.bytesUpTo(MAX_RETIREMENT_BYTES)).max(LIMITS.keys).readonly(),
  more: z.boolean(),
  next: field.hash<KeyId>().exactOptional(),
});
const importRequestSchema = wireObject({ v: z.literal(1), terms: field.bytes(32) });
const importResponseSchema = wireObject({ v: z.literal(1), brought: z.boolean() });
const joinSchema = wireObject({ v: z.literal(1), jti: field.bytes(JTI_BYTES) });
const joinResponseSchema = wireObject({ v: z.literal(1), need: field.uint, have: field.uint });
/** One batch of session news. */
export interface GossipBatch {
  readonly v: 1;
  readonly proposals: readonly Uint8Array[];
  readonly events: readonly Uint8Array[];
}

const gossipSchema: z.ZodType<GossipBatch> = wireObject({
  v: z.literal(1),
  proposals: z.array(envelope).max(256).readonly(),
  events: z.array(field.bytesUpTo(EVENT_BYTES)).max(512).readonly(),
});
/** Bytes of certificates in one answer; the asker comes again for the rest. */
export const CERTS_RESPONSE_BYTES = 512 * 1_024;

const MAX_FRAME_BYTES = LIMITS.directFrameBytes;

const ruleOf = ({ details }: ErrorShape): { readonly rule?: string } =>
  typeof details?.rule === 'string' ? { rule: details.rule.slice(0, 32) } : {};

const refusalOf = (refusal: ErrorShape | undefined) =>
  refusal === undefined
    ? null
    : { code: refusal.code, message: refusal.message.slice(0, 512), ...ruleOf(refusal) };

function errorOf({ code, message, rule }: z.infer<typeof errorSchema>): BzzzError {
  const details = rule === undefined ? {} : { rule };
  return BzzzError.fromShape({ code, message, details });
}

export const wire = {
  propose: (body: Omit<ProposeBody, 'v'>, first: Uint8Array | null = null) =>
    encode({ v: 1, ...body, first }),
  readPropose: (bytes: Uint8Array) =>
    decode('proposal frame', proposeSchema, bytes, MAX_FRAME_BYTES),

  /** @param refusal why not; undefined when accepted. */
  proposeResponse: (refusal?: ErrorShape) => encode({ v: 1, refusal: refusalOf(refusal) }),
  /** @returns the refusal; undefined when accepted. */
  readProposeResponse(bytes: Uint8Array): BzzzError | undefined {
    const { refusal } = decode(
      'proposal answer',
      proposeResponseSchema,
      bytes,
      LIMITS.sessionMessageBytes,
    );
    return refusal === null ? undefined : errorOf(refusal);
  },

  blocksRequest: (keyId: KeyId, list: Uint8Array, isOver = false) =>
    encode({ v: 1, keyId, list, isOver }),
  readBlocksRequest: (bytes: Uint8Array) =>
    decode('list of pieces', blocksRequestSchema, bytes, LIMITS.sessionMessageBytes),
  progress: (progress: { readonly have: number; readonly isHere: boolean }, no?: ErrorShape) =>
    encode({ v: 1, ...progress, refusal: refusalOf(no) }),
  /** @throws the refusal. */
  readProgress(bytes: Uint8Array) {
    const { have, isHere, refusal } = decode('progress', progressSchema, bytes, 4_096);
    if (refusal !== null) throw errorOf(refusal);
    return { have, isHere };
  },

  message: (sid: SessionId, body: Uint8Array) => encode({ v: 1, sid, envelope: body }),
  readMessage: (bytes: Uint8Array) =>
    decode('session frame', messageSchema, bytes, MAX_FRAME_BYTES),

  fetch: (sid: SessionId) => encode({ v: 1, sid }),
  readFetch: (bytes: Uint8Array) => decode('fetch frame', sidSchema, bytes, 1_024),

  cancel: (sid: SessionId, reason: string) => encode({ v: 1, sid, reason: reason.slice(0, 256) }),
  readCancel: (bytes: Uint8Array) => decode('cancel frame', cancelSchema, bytes, 4_096),

  certsRequest: (known: readonly KnownKey[], range?: KeyRange) =>
    encode({
      v: 1,
      ...(range && { range }),
      known: known.map(({ keyId, ...rest }) => ({
        keyId: fromHex(keyId) ?? new Uint8Array(),
        ...rest,
      })),
    }),
  readCertsRequest(bytes: Uint8Array) {
    const { known, range } = decode(
      'certificate request',
      certsRequestSchema,
      bytes,
      MAX_FRAME_BYTES,
    );
    const keys = known.map((key): KnownKey => ({ ...key, keyId: toHex(key.keyId) as KeyId }));
    return { known: new Map(keys.map((key) => [key.keyId, key])), range };
  },
  certsResponse: (response: Omit<CertsResponse, 'v'>) => encode({ v: 1, ...response }),
  readCertsResponse: (bytes: Uint8Array) =>
    decode('certificate answer', certsResponseSchema, bytes, MAX_FRAME_BYTES),

  importRequest: (terms: Uint8Array) => encode({ v: 1, terms }),
  readImportRequest: (bytes: Uint8Array) =>
    decode('import question', importRequestSchema, bytes, 256).terms,
  importResponse: (brought: boolean) => encode({ v: 1, brought }),
  readImportResponse: (bytes: Uint8Array) =>
    decode('import answer', importResponseSchema, bytes, 256).brought,

  join: (jti: Uint8Array) => encode({ v: 1, jti }),
  readJoin: (bytes: Uint8Array) => decode('join request', joinSchema, bytes, 128).jti,
  joinResponse: (response: { readonly need: number; readonly have: number }) =>
    encode({ v: 1, ...response }),
  readJoinResponse: (bytes: Uint8Array) => decode('join answer', joinResponseSchema, bytes, 128),

  gossip: (news: Omit<GossipBatch, 'v'>) => encode({ v: 1, ...news }),
  readGossip: (bytes: Uint8Array) =>
    decode('session news', gossipSchema, bytes, LIMITS.gossipBytes),
} as const;

/** Returns undefined if `read` throws BAD_MESSAGE. For messages that may be of another type. */
export function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}
