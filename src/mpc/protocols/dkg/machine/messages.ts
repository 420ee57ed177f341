/**
 * The messages between the parties of a key generation, with their schemas.
 *
 * A packet has a kind and a body, which is a signed envelope. The signature covers the cluster and
 * the kind, and the payload names the session, so a message is never valid in another place. Only a
 * certificate has no envelope, because it proves itself. The author is the signer of the envelope
 * and never a field, so a party can pass on another party's packet.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, SessionId } from '../../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import type { OpenedEnvelope } from '../../../../base/envelope.ts';
import { LIMITS } from '../../../../base/limits.ts';
import type { Signer } from '../../../../base/ports.ts';
import {
  element,
  elements,
  head,
  keygenDomain,
  openSigned,
  type Signed,
  type Statement,
  statementSchema,
} from '../../../certificate/statement.ts';
import type { DkgRound1 } from '../../../suites/types.ts';

interface Head {
  readonly v: 1;
  readonly sid: SessionId;
}

/** Round 1: the dealer's commitments and proof of knowledge. A reshare has an empty proof. */
interface Round1 extends Head, DkgRound1 {}

/** Echo: the hashes of all first-round payloads that the sender received, in seat order. */
interface Echo extends Head {
  readonly hashes: readonly Uint8Array[];
}

/** Round 2, sent to one receiver only: the dealer's polynomial at the receiver's index. */
interface Round2 extends Head {
  readonly receiver: number;
  readonly subshare: Uint8Array;
}

/** What the accused did, each with the envelopes that prove it. */
const COMPLAINTS = [
  /** [round1]: the commitments or the proof are invalid. */
  'round1',
  /** [round1, round2 to the accuser]: the subshare is not on the committed polynomial. */
  'subshare',
  /** Two different [round1, round1], [echo, echo], [statement, statement] of one author. */
  'two-round1',
  'two-echo',
  'two-statement',
  /** [statement]: it differs from the outcome of the first round that all parties echoed. */
  'statement',
] as const;
export type ComplaintKind = (typeof COMPLAINTS)[number];

/** An accusation with its evidence, which each receiver judges by itself. */
export interface Complaint extends Head {
  readonly accused: number;
  readonly kind: ComplaintKind;
  readonly evidence: readonly Uint8Array[];
}

/** Why a party refuses to attest. */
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

/** "I have not attested this key and never will." On disk before it is sent. */
interface Refusal extends Head {
  readonly reason: RefusalReason;
  /** The complaint that made the party refuse, for receivers that did not get it themselves. */
  readonly complaint: Uint8Array | null;
}

/** Asks how the session ended. Has the proposal, for parties without a record of the session. */
interface Inquiry extends Head {
  readonly proposal: Uint8Array;
}

/** The signed kinds and their payloads. */
export interface Payloads {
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

/** Most seats of a session: the new and the old holders in a reshare. */
const MAX_SEATS = 2 * LIMITS.parties;
const envelope = field.bytesUpTo(LIMITS.sessionMessageBytes);
const index = z.int().min(1).max(LIMITS.parties);

const schemas: { readonly [K in SignedKind]: z.ZodType<Payloads[K]> } = {
  round1: wireObject({ ...head, commitments: elements, proof: element }),
  echo: wireObject({ ...head, hashes: z.array(field.bytes(32)).max(LIMITS.parties) }),
  round2: wireObject({ ...head, receiver: index, subshare: element }),
  statement: statementSchema,
  complaint: wireObject({
    ...head,
    accused: z.int().min(1).max(MAX_SEATS),
    kind: z.enum(COMPLAINTS),
    evidence: z.array(envelope).min(1).max(2),
  }),
  refusal: wireObject({
    ...head,
    reason: z.enum(REFUSALS),
    complaint: envelope.nullable(),
  }),
  inquiry: wireObject({ ...head, proposal: envelope }),
};

const packetSchema = wireObject({ kind: z.enum(KINDS), body: envelope });

/** @returns the signed envelope of one message. */
export const sealMessage = <K extends SignedKind>(
  clusterId: ClusterId,
  signer: Signer,
  kind: K,
  payload: Payloads[K],
): Uint8Array => signer.seal(keygenDomain(clusterId, kind), encode(payload));

/** A message with a valid signature and schema: payload, author, and the signed bytes. */
export type OpenedMessage<K extends SignedKind> = Signed<Payloads[K]>;

/** Opens an envelope as one kind of message. @throws BAD_MESSAGE: signature, domain or schema. */
export const openMessage = <K extends SignedKind>(
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => OpenedEnvelope,
  kind: K,
  bytes: Uint8Array,
): OpenedMessage<K> => openSigned(clusterId, open, kind, schemas[kind], bytes);

/** Encodes a packet: the `envelope` field of `send` effects and `message` inputs. */
export const pack = (kind: PacketKind, body: Uint8Array): Uint8Array => encode({ kind, body });

/** Decodes a packet. @throws BAD_MESSAGE: too large or malformed. */
export const unpack = (
  packet: Uint8Array,
): { readonly kind: PacketKind; readonly body: Uint8Array } =>
  decode('a message about new shares', packetSchema, packet, LIMITS.sessionMessageBytes);
