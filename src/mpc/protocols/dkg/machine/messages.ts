/**
 * Wire messages of the DKG. After the two rounds, each participant attests by signing a statement
 * of the outcome. The statements of all participants form the key's certificate.
 *
 * A packet consists of a kind and a signed envelope. The signature covers the cluster and the kind,
 * and the payload contains the session id, so a message cannot be replayed elsewhere. Only a
 * certificate has no envelope, because it consists of signatures already. The author is always the
 * envelope's signer, never a field, so participants can forward each other's packets.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, SessionId } from '../../../../base/brands.ts';
import { taggedHash } from '../../../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import type { OpenedEnvelope } from '../../../../base/envelope.ts';
import { LIMITS } from '../../../../base/limits.ts';
import type { Signer } from '../../../../base/ports.ts';
import { reveal, Secret } from '../../../../threshold/secret.ts';
import type { DkgRound1 } from '../../../../threshold/types.ts';
import {
  element,
  elements,
  keygenDomain,
  messageHeader,
  openSigned,
  type Signed,
  type Statement,
  statementSchema,
} from '../../../certificate/statement.ts';

interface Header {
  readonly v: 1;
  readonly sid: SessionId;
}

/** The commitment round (commit.ts): a dealer's {@link commitHash}. */
interface Commit extends Header {
  readonly hash: Uint8Array;
}

/** Binds a dealer to its round 1 message. The message is random, so the hash also hides it. */
export const commitHash = (
  sid: SessionId,
  dealer: number,
  { commitments, proof }: DkgRound1,
): Uint8Array => taggedHash('bzzz/keygen/commit/1', encode([sid, dealer, commitments, proof]));

/** Round 1: a dealer's commitments and proof of knowledge. The proof is empty in a reshare. */
interface Round1 extends Header, DkgRound1 {}

/** Echo broadcast: the hashes of all round 1 payloads that the sender received, in index order. */
interface Echo extends Header {
  readonly hashes: readonly Uint8Array[];
}

/** Round 2, sent privately: the dealer's polynomial evaluated at the receiver's index. */
interface Round2 extends Header {
  readonly receiver: number;
  readonly subshare: Secret;
}

/** The faults that a complaint can allege. Brackets list the envelopes that serve as evidence. */
const COMPLAINTS = [
  /** [commit, round1]: the round 1 message does not match the dealer's hash. */
  'commit',
  /** [round1]: the commitments or the proof are invalid. */
  'round1',
  /** [round1, round2 to the accuser]: the subshare does not match the commitments. */
  'subshare',
  /** Equivocation: two different round1, echo or statement messages from one author. */
  'two-round1',
  'two-echo',
  'two-statement',
  /** [statement]: the statement differs from the outcome of the agreed round 1 messages. */
  'statement',
] as const;
export type ComplaintKind = (typeof COMPLAINTS)[number];

/** An accusation with evidence that each receiver verifies. */
export interface Complaint extends Header {
  readonly accused: number;
  readonly kind: ComplaintKind;
  readonly evidence: readonly Uint8Array[];
}

/** The reasons for refusing to attest. */
const REFUSALS = [
  'restarted',
  'deadline',
  'culprit',
  'peer-refused',
  'cancelled',
  'withdrawn',
  'disk',
  'internal',
] as const;
export type RefusalReason = (typeof REFUSALS)[number];

/** A promise that the author has not attested this key and never will. Stored before it is sent. */
interface Refusal extends Header {
  readonly reason: RefusalReason;
  /** The complaint that caused the refusal, for receivers that missed it. */
  readonly complaint: Uint8Array | null;
}

/**
 * Asks how the session ended. Includes the proposal (the signed request that started the session)
 * for participants that have no record of the session.
 */
interface Inquiry extends Header {
  readonly proposal: Uint8Array;
}

/** The payload of each kind of signed message. */
export interface Payloads {
  readonly commit: Commit;
  readonly round1: Round1;
  readonly echo: Echo;
  readonly round2: Round2;
  readonly statement: Statement;
  readonly complaint: Complaint;
  readonly refusal: Refusal;
  readonly inquiry: Inquiry;
}
export type SignedKind = keyof Payloads;

const KINDS = [
  'commit',
  'round1',
  'echo',
  'round2',
  'statement',
  'complaint',
  'refusal',
  'inquiry',
  'certificate',
] as const;
export type PacketKind = (typeof KINDS)[number];

/**
 * A reshare can involve the maximum number of new holders plus the maximum number of old holders.
 */
const MAX_PARTICIPANTS = 2 * LIMITS.parties;
const envelope = field.bytesUpTo(LIMITS.sessionMessageBytes);
const index = z.int().min(1).max(LIMITS.parties);

const schemas: { readonly [K in SignedKind]: z.ZodType<Payloads[K]> } = {
  commit: wireObject({ ...messageHeader, hash: field.bytes(32) }),
  round1: wireObject({ ...messageHeader, commitments: elements, proof: element }),
  echo: wireObject({ ...messageHeader, hashes: z.array(field.bytes(32)).max(LIMITS.parties) }),
  round2: wireObject({
    ...messageHeader,
    receiver: index,
    subshare: element.transform((bytes) => new Secret(bytes)),
  }),
  statement: statementSchema,
  complaint: wireObject({
    ...messageHeader,
    accused: z.int().min(1).max(MAX_PARTICIPANTS),
    kind: z.enum(COMPLAINTS),
    evidence: z.array(envelope).min(1).max(2),
  }),
  refusal: wireObject({
    ...messageHeader,
    reason: z.enum(REFUSALS),
    complaint: envelope.nullable(),
  }),
  inquiry: wireObject({ ...messageHeader, proposal: envelope }),
};

const packetSchema = wireObject({ kind: z.enum(KINDS), body: envelope });

const encodePayload = (payload: Payloads[SignedKind]): Uint8Array =>
  encode('subshare' in payload ? { ...payload, subshare: reveal(payload.subshare) } : payload);

/** Signs a message and returns its envelope. A round 2 envelope has the subshare in plaintext. */
export const signMessage = <K extends SignedKind>(
  clusterId: ClusterId,
  signer: Signer,
  kind: K,
  payload: Payloads[K],
): Uint8Array => signer.seal(keygenDomain(clusterId, kind), encodePayload(payload));

/** A verified message with its payload, author and signed bytes. */
export type OpenedMessage<K extends SignedKind> = Signed<Payloads[K]>;

/**
 * Decodes and verifies a message of the given kind.
 * @throws BAD_MESSAGE for a bad signature, domain or schema.
 */
export const openMessage = <K extends SignedKind>(
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope,
  kind: K,
  bytes: Uint8Array,
): OpenedMessage<K> => openSigned(clusterId, open, kind, schemas[kind], bytes);

/** Encodes a packet, which `send` effects and `message` inputs carry as `envelope`. */
export const pack = (kind: PacketKind, body: Uint8Array): Uint8Array => encode({ kind, body });

/**
 * Decodes a packet.
 * @throws BAD_MESSAGE if it is too large or malformed.
 */
export const unpack = (
  packet: Uint8Array,
): { readonly kind: PacketKind; readonly body: Uint8Array } =>
  decode('DKG message', packetSchema, packet, LIMITS.sessionMessageBytes);
