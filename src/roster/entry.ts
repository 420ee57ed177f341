/**
 * An entry of the roster, the cluster's membership log. Each entry starts a new epoch, and epoch 0
 * is the genesis, the record that created the cluster. An entry consists of a body with one change,
 * and a quorum certificate: signatures from a majority of the previous epoch's voters. Do not trust
 * an entry before {@link verifyCertified} has accepted it.
 *
 * Each epoch is one instance of single-decree Paxos (Lamport 2001), with those voters as acceptors.
 * The ballot is the Raft term of the proposing leader. A later leader that has to finish an entry
 * proposes the same body under its own, higher term. All signatures in an entry must be for the
 * same ballot, because acceptances in different ballots do not form a quorum.
 *
 * An entry's hash covers only its body, so two hosts may hold the same entry with signatures from
 * different majorities.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, Epoch, PeerId, Term } from '../base/brands.ts';
import { compareText, equalBytes, fromHex, taggedHash } from '../base/bytes.ts';
import { check, decode, encode, field } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import { assert, BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Signer } from '../base/ports.ts';
import { rosterField } from './fields.ts';
import type { Role } from './types.ts';

/**
 * An entry changes exactly one member or voter (Schultz et al. 2021, §3). The exception is a
 * recovery, which replaces all voters at once after a majority of them is lost. Operators agree on
 * a recovery out of band. `harden` changes no member, but makes all later entries need endorsements.
 */
export type Change =
  | {
      readonly kind: 'admit';
      readonly peer: PeerId;
      readonly role: Role;
      readonly noVoter: boolean;
      readonly name?: string;
    }
  | { readonly kind: 'remove'; readonly peer: PeerId; readonly reason: 'removed' | 'left' }
  | { readonly kind: 'promote'; readonly peer: PeerId }
  | { readonly kind: 'demote'; readonly peer: PeerId }
  | { readonly kind: 'harden' }
  | RecoverChange;

/** Created by `bzzz roster recover`. Makes the listed members the only voters. */
export interface RecoverChange {
  readonly kind: 'recover';
  /** Distinct and sorted by peer id. All of them must sign the entry. */
  readonly voters: readonly PeerId[];
}

/** The part of an entry that the voters sign. */
export interface EntryBody {
  readonly v: 1;
  /** At least 1, since the genesis is epoch 0. */
  readonly epoch: Epoch;
  readonly term: Term;
  /** Hash of the previous entry, or of the genesis. */
  readonly prev: Uint8Array;
  readonly change: Change;
  /**
   * The invitation with which the peer joins: 16 bytes, only with `admit`. An invitation can appear
   * in at most one entry.
   */
  readonly invitationId?: Uint8Array;
  /** Absent before the hardening (endorsement.ts). */
  readonly endorsements?: readonly Uint8Array[];
  /** The proposer's wall-clock time in ms, for display only. */
  readonly time: number;
}

/** A decoded entry; {@link verifyCertified} checks its signatures. */
export interface Entry {
  readonly body: EntryBody;
  readonly bodyBytes: Uint8Array;
  readonly hash: Uint8Array;
  /** The term in which the voters signed. At least `body.term`. */
  readonly ballot: Term;
  /** Signed envelopes containing the hash and the ballot, sorted by signer. */
  readonly signatures: readonly Uint8Array[];
  readonly bytes: Uint8Array;
}

/** The schema of a {@link Change}, which messages also use. */
export const changeSchema = z.discriminatedUnion('kind', [
  z.strictObject({
    kind: z.literal('admit'),
    peer: rosterField.peerId,
    role: rosterField.role,
    noVoter: z.boolean(),
    name: rosterField.memberName.exactOptional(),
  }),
  z.strictObject({
    kind: z.literal('remove'),
    peer: rosterField.peerId,
    reason: z.enum(['removed', 'left']),
  }),
  z.strictObject({ kind: z.literal('promote'), peer: rosterField.peerId }),
  z.strictObject({ kind: z.literal('demote'), peer: rosterField.peerId }),
  z.strictObject({ kind: z.literal('harden') }),
  z.strictObject({
    kind: z.literal('recover'),
    voters: z
      .array(rosterField.peerId)
      .min(1)
      .max(LIMITS.parties)
      .refine(isAscending, { message: 'expected sorted, unique peer IDs' }),
  }),
]);

const ENVELOPE_BYTES = 512;

export const ENDORSEMENTS_NEEDED = 2;
export const endorsementSchema = field.bytesUpTo(ENVELOPE_BYTES);
export const endorsementsSchema = z
  .array(endorsementSchema)
  .min(1)
  .max(ENDORSEMENTS_NEEDED)
  .readonly();

/** The schema of an {@link EntryBody}, which messages and stored records also use. */
export const bodySchema = z
  .strictObject({
    v: z.literal(1),
    epoch: field.epoch.refine((epoch) => epoch >= 1, { message: 'expected at least 1' }),
    term: field.term,
    prev: rosterField.hash,
    change: changeSchema,
    invitationId: rosterField.invitationId.exactOptional(),
    endorsements: endorsementsSchema.exactOptional(),
    time: rosterField.wallMs,
  })
  .refine((body) => body.invitationId === undefined || body.change.kind === 'admit', {
    message: 'only an "admit" change can have an invitation ID',
  });

const STATEMENT_BYTES = 64;

const entrySchema = z.strictObject({
  v: z.literal(1),
  body: field.bytesUpTo(LIMITS.rosterEntryBytes),
  ballot: field.term,
  signatures: z.array(field.bytesUpTo(ENVELOPE_BYTES)).min(1).max(LIMITS.parties),
});

/** The signed statement: a voter accepts the body with this hash under this ballot. */
const statementSchema = z.strictObject({ hash: rosterField.hash, ballot: field.term });

const signatureDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/roster-entry/1`;

const encodeBody = (body: EntryBody): Uint8Array =>
  encode(check('roster entry body', bodySchema, body));

/**
 * Returns the hash of an encoded body. Voters sign it, and the next entry's `prev` refers to it.
 */
function hashBytes(clusterId: ClusterId, bodyBytes: Uint8Array): Uint8Array {
  const cluster = fromHex(clusterId);
  assert(cluster !== undefined, 'the cluster ID must be hexadecimal');
  return taggedHash('bzzz/roster-entry/1', cluster, bodyBytes);
}

/**
 * Returns the 32-byte hash of the entry with this body, whatever its ballot and signatures.
 * @throws BAD_MESSAGE if the body does not match the schema.
 */
export const hashBody = (clusterId: ClusterId, body: EntryBody): Uint8Array =>
  hashBytes(clusterId, encodeBody(body));

/**
 * Signs a body under a ballot. So that the roster never forks (invariant E8 in src/INVARIANTS.md),
 * the caller must ensure that this node signs at most one body per epoch and ballot, and none for a
 * ballot below its own term.
 * @throws BAD_MESSAGE if the body does not match the schema.
 */
export function signBody(
  clusterId: ClusterId,
  signer: Signer,
  body: EntryBody,
  ballot: Term,
): Uint8Array {
  const statement = encode({ hash: hashBody(clusterId, body), ballot });
  return signer.seal(signatureDomain(clusterId), statement);
}

/**
 * Verifies a signature and returns its signer, without checking that the signer is a voter.
 * @throws BAD_MESSAGE if the signature is invalid, or is for another body or ballot.
 */
export const openSignature = (
  clusterId: ClusterId,
  body: EntryBody,
  ballot: Term,
  bytes: Uint8Array,
): PeerId => openOver(clusterId, hashBody(clusterId, body), ballot, bytes);

function openOver(clusterId: ClusterId, hash: Uint8Array, ballot: Term, bytes: Uint8Array): PeerId {
  const { signer, payload } = openEnvelope(signatureDomain(clusterId), bytes);
  const signed = decode('roster signature', statementSchema, payload, STATEMENT_BYTES);
  if (!equalBytes(signed.hash, hash))
    fail(`the signature from ${signer} is for a different roster entry`);
  if (signed.ballot !== ballot) {
    fail(`${signer} signed the roster entry in term ${signed.ballot}, expected term ${ballot}`);
  }
  return signer;
}

/**
 * Builds an entry from a body and signatures in any order. It does not check for a quorum.
 * @throws BAD_MESSAGE if the body does not match the schema or a signature is invalid.
 */
export function assembleEntry(
  clusterId: ClusterId,
  body: EntryBody,
  ballot: Term,
  signatures: readonly Uint8Array[],
): Entry {
  const sorted = signatures
    .map((bytes) => ({ bytes, by: openEnvelope(signatureDomain(clusterId), bytes).signer }))
    .sort((a, b) => compareText(a.by, b.by))
    .map((signature) => signature.bytes);
  const outer = { v: 1, body: encodeBody(body), ballot, signatures: sorted };
  return decodeEntry(clusterId, encode(outer));
}

/** Decodes without checking signatures; see {@link verifyCertified}. @throws BAD_MESSAGE. */
export function decodeEntry(clusterId: ClusterId, bytes: Uint8Array): Entry {
  const outer = decode('roster entry', entrySchema, bytes, LIMITS.rosterEntryBytes);
  const { body: bodyBytes, ballot, signatures } = outer;
  const body = decode('roster entry body', bodySchema, bodyBytes, LIMITS.rosterEntryBytes);
  const hash = hashBytes(clusterId, bodyBytes);
  return { body, bodyBytes, hash, ballot, signatures, bytes: new Uint8Array(bytes) };
}

/** Returns the quorum size for this number of voters. */
export const majority = (voters: number): number => Math.floor(voters / 2) + 1;

/**
 * Checks that a majority of `voters`, the voters of the previous epoch, signed the entry under one
 * ballot that is at least the body's term. A recovery must instead be signed by all the voters that
 * it names, under the body's own term.
 * @returns the signers, sorted.
 * @throws BAD_MESSAGE if signatures are too few, invalid, duplicated, unsorted or from non-voters.
 */
export function verifyCertified(
  clusterId: ClusterId,
  entry: Entry,
  voters: readonly PeerId[],
): readonly PeerId[] {
  const { body, ballot, hash } = entry;
  const recovery = body.change.kind === 'recover' ? body.change : undefined;
  if (ballot < body.term || (recovery !== undefined && ballot !== body.term)) {
    fail(`roster entry ${body.epoch} has term ${body.term} but was signed in term ${ballot}`);
  }
  const entitled = recovery?.voters ?? voters;
  const signers: PeerId[] = [];
  for (const signature of entry.signatures) {
    const signer = openOver(clusterId, hash, ballot, signature);
    const before = signers.at(-1);
    if (!entitled.includes(signer))
      fail(`roster entry ${body.epoch} is signed by ${signer}, which was not a voter`);
    // Strictly ascending order rules out duplicates and makes the encoding canonical.
    if (before !== undefined && compareText(before, signer) >= 0) {
      fail(`roster entry ${body.epoch} has duplicate or unsorted signatures`);
    }
    signers.push(signer);
  }
  const need = recovery === undefined ? majority(voters.length) : recovery.voters.length;
  if (signers.length < need)
    fail(`roster entry ${body.epoch} has only ${signers.length} of ${need} required signatures`);
  return signers;
}

function isAscending(peers: readonly PeerId[]): boolean {
  return peers.every((peer, i) => i === 0 || compareText(peers[i - 1] ?? '', peer) < 0);
}

function fail(message: string): never {
  throw new BzzzError('BAD_MESSAGE', message);
}
