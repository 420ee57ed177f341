/**
 * The messages between the parties of a signing session. Each is one signed envelope; its domain
 * contains the cluster and its payload the session, so it is valid nowhere else. Only a result
 * travels without one: its record is signed already.
 *
 * The author of a message is the signer of its envelope, never a field. A party's index is looked
 * up in the key by that author.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, PeerId, SessionId } from '../../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../../base/codec.ts';
import { BzzzError, type ErrorCode, knownCode } from '../../../../base/errors.ts';
import { LIMITS } from '../../../../base/limits.ts';
import { ELEMENT_BYTES } from '../../../suite-sizes.ts';
import type { MachineDeps } from '../../../types.ts';

/** The reason why a holder does not sign. */
export interface Refusal {
  readonly code: ErrorCode;
  /** The rule of its policy that refused. */
  readonly rule?: string;
  /** The operator's or the policy program's text, at most 256 characters. */
  readonly reason?: string;
}

/** Signature domain of the messages of signing sessions. */
export const signingDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/mpc/sign/1`;

/** An envelope inside an envelope: a commitment, a share. */
const SMALL_ENVELOPE_BYTES = 1_024;
/** A package of one commitment per party. */
const PACKAGE_BYTES = LIMITS.parties * SMALL_ENVELOPE_BYTES + SMALL_ENVELOPE_BYTES;
const REASON_CHARACTERS = 256;
const RULE_CHARACTERS = 32;

const base = { v: z.literal(1), sid: field.hash<SessionId>() };
const upTo = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);
const small = upTo(SMALL_ENVELOPE_BYTES);
const packaged = upTo(PACKAGE_BYTES);
const hash: z.ZodType<Uint8Array> = field.bytes(32);
/** A point or a scalar of any suite. */
const element = upTo(ELEMENT_BYTES);
/** An attempt of the author: its run (boot counter) and a number within the run. */
const attempt = { boot: field.uint, counter: z.int().min(1) };

/** A commitment of a holder to one pair of its run `boot`. */
const pair = wireObject({
  holder: field.peerId,
  boot: field.uint,
  seq: z.int().min(1),
  hiding: element,
  binding: element,
});

const faults = [
  /** A commitment with an invalid point. */
  wireObject({ fault: z.literal('badCommitment'), commitment: small }),
  /** A package that breaks the rules by itself. */
  wireObject({ fault: z.literal('badPackage'), package: packaged }),
  /** Two packages of one driver for one attempt. */
  wireObject({ fault: z.literal('twoPackages'), first: packaged, second: packaged }),
  /** A share that does not fit the package it was made for. */
  wireObject({ fault: z.literal('badShare'), package: packaged, share: small }),
] as const;
/**
 * A fault that earlier versions report: two packages of one driver name one nonce pair. It proves
 * nothing, because the holder numbers its pairs and could use a number twice.
 */
const claim = wireObject({ fault: z.literal('twoUses'), first: packaged, second: packaged });

const message = z.discriminatedUnion('kind', [
  /** Driver to all: commit to nonces for this attempt. */
  wireObject({ kind: z.literal('commitRequest'), ...base, ...attempt }),
  /** Holder to driver. RFC 9591 §5.1. `holderBoot` tells the runs of the holder apart. */
  wireObject({
    kind: z.literal('commitment'),
    ...base,
    ...attempt,
    driver: field.peerId,
    holderBoot: field.uint,
    hiding: element,
    binding: element,
  }),
  /** Driver to the signers: their signed commitments in index order, which are the signer set. */
  wireObject({
    kind: z.literal('package'),
    ...base,
    ...attempt,
    commitments: z.array(small).min(1).max(LIMITS.parties).readonly(),
  }),
  /**
   * Driver to the signers: commitments that they sent it ahead, in index order. They are not signed
   * one by one: each signer knows its own, and a share acknowledges the whole package. A driver
   * that lies about another's commitment spoils its own attempt only.
   */
  wireObject({
    kind: z.literal('pooled'),
    ...base,
    ...attempt,
    pairs: z.array(pair).min(1).max(LIMITS.parties).readonly(),
  }),
  /** Signer to a driver: the nonce pair in your package is not here; go on without this signer. */
  wireObject({ kind: z.literal('spent'), ...base, ...attempt }),
  /** Signer to the signers and the driver. RFC 9591 §5.2. `attempt` is the attempt's id. */
  wireObject({
    kind: z.literal('share'),
    ...base,
    attempt: hash,
    share: element,
  }),
  /** Evidence against a party; each receiver checks it itself. */
  wireObject({
    kind: z.literal('blame'),
    ...base,
    evidence: z.discriminatedUnion('fault', [...faults, claim]),
  }),
  /** Holder to all: I will not sign this. */
  wireObject({
    kind: z.literal('refuse'),
    ...base,
    code: field.text(64).transform(knownCode),
    rule: field.text(RULE_CHARACTERS).exactOptional(),
    reason: field.text(REASON_CHARACTERS).exactOptional(),
  }),
  /**
   * Holder to driver: I work on another session of the same request first; with the id of this
   * session, for another driver. Driver to its signers, with `GAVE_UP`: I gave up my attempt.
   */
  wireObject({ kind: z.literal('superseded'), ...base, by: field.hash<SessionId>() }),
  /** Proposer to all. */
  wireObject({ kind: z.literal('cancel'), ...base, reason: field.text(REASON_CHARACTERS) }),
]);

/** Proof of a fault: envelopes that the culprit itself signed. */
export type Evidence = Readonly<z.infer<(typeof faults)[number]>>;
/** What can be proven against a party. */
export type Fault = Evidence['fault'];
/** A checked message. */
export type SigningMessage = Readonly<z.infer<typeof message>>;
/** A checked message of one kind. */
export type MessageOf<K extends SigningMessage['kind']> = Extract<
  SigningMessage,
  { readonly kind: K }
>;

type WithoutBase<M> = M extends SigningMessage ? Omit<M, 'v' | 'sid'> : never;
/** A message that is a package, in either form. */
export type PackageMessage = MessageOf<'package' | 'pooled'>;
/** A message before it is bound to its session. */
export type Draftable = WithoutBase<SigningMessage>;

/** The answer to a driver when this holder's part in the session is over and it has no result. */
export const NO_PART: Draftable = {
  kind: 'refuse',
  code: 'CONFLICT',
  reason: 'this node takes no part in the session any more',
};

/** A message with its envelope, its author and the payload that was signed. */
export interface Received<M extends SigningMessage = SigningMessage> {
  readonly author: PeerId;
  readonly message: M;
  readonly envelope: Uint8Array;
  readonly payload: Uint8Array;
}

type SealDeps = Pick<MachineDeps, 'clusterId' | 'signer'>;

/** The payload that is signed for a message. */
export const messagePayload = (sid: SessionId, body: Draftable): Uint8Array =>
  encode({ v: 1, sid, ...body });

/** Signs a message for one session. */
export function sealMessage(sid: SessionId, body: Draftable, deps: SealDeps): Uint8Array {
  return deps.signer.seal(signingDomain(deps.clusterId), messagePayload(sid, body));
}

/** A refusal cut to the size of a message, without any other fields. */
export const shortRefusal = ({ code, rule, reason }: Refusal): Refusal => ({
  code,
  ...(rule === undefined ? {} : { rule: rule.slice(0, RULE_CHARACTERS) }),
  ...(reason === undefined ? {} : { reason: shortReason(reason) }),
});

const packedResult = z.strictObject({ result: upTo(LIMITS.candidateBytes) });
/** CBOR of a map of one; no envelope begins with it. */
const PACKED = 0xa1;

/**
 * Packs a sealed result record. The record proves itself, so it is not sealed again as a message of
 * the session: that would cost one more signature, and its check on each host.
 */
export const packResult = (record: Uint8Array): Uint8Array => encode({ result: record });

/** @returns the record; undefined for a signed message. @throws BAD_MESSAGE. */
export const unpackResult = (message: Uint8Array): Uint8Array | undefined =>
  message[0] === PACKED
    ? decode('a finished signature', packedResult, message, LIMITS.sessionMessageBytes).result
    : undefined;

/** A reason cut to the size of a message. */
export const shortReason = (reason: string): string => reason.slice(0, REASON_CHARACTERS);

/**
 * Opens a message of one session.
 * @throws BAD_MESSAGE: size, seal, form, or another session.
 */
export function openMessage(
  sid: SessionId,
  envelope: Uint8Array,
  deps: Pick<MachineDeps, 'clusterId' | 'open'>,
): Received {
  const received = openAny(envelope, deps);
  if (received.message.sid !== sid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about a signature is of another session: ${received.message.sid}`,
    );
  }
  return received;
}

/** Opens a message of any session. @throws BAD_MESSAGE. */
export function openAny(
  envelope: Uint8Array,
  deps: Pick<MachineDeps, 'clusterId' | 'open'>,
): Received {
  if (envelope.length > LIMITS.sessionMessageBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about a signature is too long: ${envelope.length} bytes`,
    );
  }
  const { signer, payload } = deps.open(signingDomain(deps.clusterId), envelope);
  const opened = decode(
    'a message about a signature',
    message,
    payload,
    LIMITS.sessionMessageBytes,
  );
  return { author: signer, message: opened, envelope: new Uint8Array(envelope), payload };
}

/** Opens a message that must be of one kind, such as an envelope inside evidence. */
export function openKind<K extends SigningMessage['kind']>(
  kind: K,
  sid: SessionId,
  envelope: Uint8Array,
  deps: Pick<MachineDeps, 'clusterId' | 'open'>,
): Received<MessageOf<K>> {
  const received = openMessage(sid, envelope, deps);
  if (!isKind(kind, received)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about a signature is a ${received.message.kind}, not a ${kind}`,
    );
  }
  return received;
}

/** Opens a package in either form. @throws BAD_MESSAGE. */
export function openPackage(
  sid: SessionId,
  envelope: Uint8Array,
  deps: Pick<MachineDeps, 'clusterId' | 'open'>,
): Received<PackageMessage> {
  const received = openMessage(sid, envelope, deps);
  const { message: opened } = received;
  if (opened.kind !== 'package' && opened.kind !== 'pooled') {
    throw new BzzzError(
      'BAD_MESSAGE',
      `a message about a signature is a ${opened.kind}, not a signing package`,
    );
  }
  return { ...received, message: opened };
}

const isKind = <K extends SigningMessage['kind']>(
  kind: K,
  received: Received,
): received is Received<MessageOf<K>> => received.message.kind === kind;
