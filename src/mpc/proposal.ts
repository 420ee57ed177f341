/**
 * Proposals: the signed requests that start sessions, with their schemas. The proposer calls {@link
 * sealProposal}, every other node {@link openProposal}.
 *
 * The session id is the hash of the signed payload. So it binds all that the parties agreed to:
 * cluster, parties, threshold, suite, purpose and message hash (S2). A field must never be left out
 * of the hash.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId, RequestId, SessionId } from '../base/brands.ts';
import { taggedHash, toHex } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import type { Opened } from '../base/envelope.ts';
import { openEnvelope } from '../base/envelope.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Signer } from '../base/ports.ts';
import { requestIdOf } from './protocols/sign/machine/result.ts';
import { ELEMENT_BYTES } from './suites/sizes.ts';
import {
  allow,
  checkParties,
  index,
  limits,
  limitsV1,
  parties,
  requesters,
  sortedUnique,
  threshold,
} from './terms.ts';
import type {
  DealtProposal,
  KeygenProposal,
  Party,
  Proposal,
  RepairProposal,
  ReshareProposal,
  SealedProposal,
  SignProposal,
} from './types.ts';
import { POLICIES, SUITES } from './types.ts';

/** A lower-case letter or digit, then up to 62 of these or `_`, `.` and `-`. */
export const KEY_NAME = /^[a-z0-9][a-z0-9_.-]{0,62}$/;

/** Length in bytes of the nonce, which makes otherwise equal proposals different. */
export const PROPOSAL_NONCE_BYTES = 16;

/**
 * So many bytes at the beginning of the nonce are the same in all sessions of one request for a
 * signature, which may wait for longer than a session lasts. Hosts of earlier versions draw them
 * anew for each session.
 */
export const ASKING_BYTES = 8;

/** Names the request that a session belongs to, among the requests of its proposer. */
export const askingOf = ({ nonce }: Pick<SignProposal, 'nonce'>): string =>
  toHex(nonce.subarray(0, ASKING_BYTES));

/** Signature domain of proposals of one cluster. */
export const proposalDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/proposal/1`;

/** One line of text for people. Control characters are refused: they could forge log lines. */
const line = (what: string, max: number) =>
  field
    .text(max)
    .refine((text) => Buffer.byteLength(text) <= max, `${what} too long`)
    .refine((text) => !/\p{C}/u.test(text), `${what} has control characters`);

const purpose = line('purpose', LIMITS.purposeBytes);

/** The requester's note on a session; see meta.ts. */
export const metaSchema = line('meta', LIMITS.metaBytes);

const base = {
  v: z.literal(1),
  clusterId: field.hash<ClusterId>(),
  proposer: field.peerId,
  rosterEpoch: field.epoch,
  ttlMs: z.int().min(1).max(LIMITS.sessionTtlMs),
  nonce: field.bytes(PROPOSAL_NONCE_BYTES),
};

type Issues = Pick<z.RefinementCtx, 'addIssue'>;

/**
 * Checks that no peer is listed twice, as party, witness or removed, and that dealers have seats.
 */
function checkReshare(
  { parties: seats, dealers, witnesses, removed }: Omit<ReshareProposal, 'requesters'>,
  issues: Issues,
): void {
  const all = [...seats.map(({ peerId }) => peerId), ...witnesses, ...removed];
  if (new Set(all).size !== all.length) issues.addIssue('a peer stands in two places');
  const here = new Set(all.filter((peer) => !removed.includes(peer)));
  if (dealers.some((peer) => !here.has(peer))) issues.addIssue('a dealer without a seat');
}

const keygen = {
  ...base,
  kind: z.literal('keygen'),
  suite: z.enum(SUITES),
  name: z.string().regex(KEY_NAME, 'not a key name'),
  threshold,
  parties,
  purpose,
  requesters,
  policy: z.enum(POLICIES),
  limits: limitsV1.exactOptional(),
  ephemeral: z.literal(true).exactOptional(),
  imported: z
    .strictObject({
      groupKey: field.bytesUpTo(ELEMENT_BYTES),
      verifyingShares: z.array(field.bytesUpTo(ELEMENT_BYTES)).min(2).max(LIMITS.parties),
    })
    .exactOptional(),
};

const isImportOfAll = ({ imported, parties: seats }: Imported): boolean =>
  imported === undefined || imported.verifyingShares.length === seats.length;
interface Imported {
  readonly imported?: { readonly verifyingShares: readonly Uint8Array[] };
  readonly parties: readonly unknown[];
}
const NOT_ONE_EACH = 'imported shares are not one per party';

const keygenSchema = z
  .strictObject(keygen)
  .refine(isImportOfAll, NOT_ONE_EACH)
  .superRefine(checkParties);

/**
 * Version 2. Used only for keys that need its fields: hosts of the first release cannot read it.
 */
const keygenSchema2 = z
  .strictObject({
    ...keygen,
    v: z.literal(2),
    limits: limits.exactOptional(),
    allow: allow.exactOptional(),
    meta: metaSchema.exactOptional(),
  })
  .refine(isImportOfAll, NOT_ONE_EACH)
  .superRefine(checkParties);

const signSchema = z
  .strictObject({
    ...base,
    kind: z.literal('sign'),
    keyId: field.hash<KeyId>(),
    keyEpoch: field.uint,
    suite: z.enum(SUITES),
    threshold,
    purpose,
    messageHash: field.bytes(32),
    requestId: field.hash<RequestId>(),
    fresh: z.boolean(),
  })
  // An operator's answer to one session counts for others with its request id.
  .refine((p) => p.requestId === requestIdOf(p), 'the request id is not that of its contents');

const peers = z.array(field.peerId).max(LIMITS.parties).refine(sortedUnique, 'peers not sorted');

const reshareSchema = z
  .strictObject({
    ...base,
    kind: z.literal('reshare'),
    keyId: field.hash<KeyId>(),
    keyEpoch: field.uint,
    previous: field.bytes(32),
    suite: z.enum(SUITES),
    threshold,
    parties,
    dealers: peers.min(2),
    witnesses: peers,
    removed: peers,
    requesters,
  })
  .superRefine(checkParties)
  .superRefine(checkReshare);

const repairSchema = z
  .strictObject({
    ...base,
    kind: z.literal('repair'),
    keyId: field.hash<KeyId>(),
    keyEpoch: field.uint,
    suite: z.enum(SUITES),
    threshold,
    lost: index,
    helpers: z.array(index).min(2).max(LIMITS.parties),
  })
  .refine((p) => p.helpers.length === p.threshold, 'as many helpers as the threshold')
  .refine((p) => p.helpers.every((at, i) => i === 0 || (p.helpers[i - 1] ?? 0) < at), 'order')
  .refine((p) => !p.helpers.includes(p.lost), 'the one who lost its share cannot help');

const proposalSchema: z.ZodType<Proposal> = z.discriminatedUnion('kind', [
  z.discriminatedUnion('v', [keygenSchema, keygenSchema2]),
  signSchema,
  reshareSchema,
  repairSchema,
]);

/** Tagged SHA-256 of the signed payload, in hex. */
const sessionIdOf = (payload: Uint8Array): SessionId =>
  toHex(taggedHash('bzzz/session/1', payload)) as SessionId;

/**
 * Signs a proposal.
 * @throws BAD_MESSAGE if receivers would refuse it; INTERNAL if `signer` is not its proposer.
 */
export function sealProposal<P extends Proposal>(proposal: P, signer: Signer): SealedProposal<P> {
  if (proposal.proposer !== signer.peerId) {
    throw new BzzzError(
      'INTERNAL',
      `this host (${signer.peerId}) was to sign a request of ${proposal.proposer}`,
    );
  }
  const payload = encode(proposal);
  decode('a request', proposalSchema, payload, LIMITS.sessionMessageBytes);
  const envelope = signer.seal(proposalDomain(proposal.clusterId), payload);
  return { sid: sessionIdOf(payload), proposal, envelope };
}

/**
 * Opens a proposal and checks its schema, signature and cluster.
 * @param open replaces `openEnvelope` in the simulator.
 * @throws BAD_MESSAGE.
 */
export function openProposal(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: (domain: string, envelope: Uint8Array) => Opened = openEnvelope,
): SealedProposal {
  if (envelope.length > LIMITS.sessionMessageBytes) {
    throw new BzzzError('BAD_MESSAGE', `a request is too long: ${envelope.length} bytes`);
  }
  const { signer, payload } = open(proposalDomain(clusterId), envelope);
  const proposal = decode('a request', proposalSchema, payload, LIMITS.sessionMessageBytes);
  if (proposal.proposer !== signer) {
    throw new BzzzError('BAD_MESSAGE', `a request of ${proposal.proposer} is signed by ${signer}`);
  }
  if (proposal.clusterId !== clusterId) {
    throw new BzzzError('BAD_MESSAGE', `a request of ${signer} names another cluster`);
  }
  return { sid: sessionIdOf(payload), proposal, envelope: new Uint8Array(envelope) };
}

/** Whether it is for a key generation or import. */
export const isKeygen = (sealed: SealedProposal): sealed is SealedProposal<KeygenProposal> =>
  sealed.proposal.kind === 'keygen';

/** Whether it is for a signature. */
export const isSigning = (sealed: SealedProposal): sealed is SealedProposal<SignProposal> =>
  sealed.proposal.kind === 'sign';

/** Whether it is for a refresh or reshare. */
export const isReshare = (sealed: SealedProposal): sealed is SealedProposal<ReshareProposal> =>
  sealed.proposal.kind === 'reshare';

/** Whether it is for the repair of a share. */
export const isRepair = (sealed: SealedProposal): sealed is SealedProposal<RepairProposal> =>
  sealed.proposal.kind === 'repair';

/** Whether its session deals shares and ends with a certificate. */
export const isDealt = (sealed: SealedProposal): sealed is SealedProposal<DealtProposal> =>
  isKeygen(sealed) || isReshare(sealed);

/** The peers whose statements the certificate needs, in seat order: parties, then witnesses. */
export function seatPeers(proposal: DealtProposal): readonly PeerId[] {
  const parties = proposal.parties.map(({ peerId }) => peerId);
  return proposal.kind === 'keygen' ? parties : [...parties, ...proposal.witnesses];
}

/** The same peers with their seats as indices, for the join token. */
export const seatParties = (proposal: DealtProposal): readonly Party[] => [
  ...proposal.parties,
  ...seatPeers(proposal)
    .slice(proposal.parties.length)
    .map((peerId, i) => ({
      peerId,
      index: proposal.parties.length + i + 1,
      role: 'persistent' as const,
    })),
];
