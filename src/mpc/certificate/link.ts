/**
 * Links, the entries of a key's certificate (its signed public record). A link records one key
 * generation, refresh or reshare. It contains the signed proposal that started the session, and the
 * same statement of the result signed by every participant. Links form a hash chain that starts
 * with the key generation at epoch 0, and each later link starts a new epoch. A single link is also
 * a valid version 1 certificate.
 *
 * {@link openLink} verifies a link on its own. {@link keyOfLink} checks that it may follow another.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, KeyId, SessionId } from '../../base/brands.ts';
import { equalBytes, fromHex, taggedHash, taggedHashHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope, readStoredEnvelope } from '../../base/envelope.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { SUITE_TABLE, suiteOf } from '../../threshold/suites/index.ts';
import type { Suites } from '../../threshold/types.ts';
import { keyConfigOf, sameHolders } from '../key-config.ts';
import { dkgPeers, hasFlag, importsKey, isDkg, openProposal } from '../proposal.ts';
import type { DkgProposal, ImportedKey, KeyConfig, KeyInfo, SignedProposal } from '../types.ts';
import { keygenDomain, openStatement, type Statement } from './statement.ts';

const linkSchema = z.strictObject({
  v: z.literal(1),
  proposal: field.bytesUpTo(LIMITS.sessionMessageBytes),
  /** In the order of the proposal's participants. */
  statements: z
    .array(field.bytesUpTo(LIMITS.sessionMessageBytes))
    .min(2)
    .max(2 * LIMITS.parties),
});

/** How certificates are verified. Tests and the simulator override the functions and suites. */
export interface CertificateDeps {
  readonly open?: (domain: string, envelope: Uint8Array) => OpenedEnvelope;
  readonly suites?: Suites;
  /**
   * Set only for a certificate that this host verified before it stored it. Its signatures and curve
   * points are then not checked again.
   */
  readonly isVerified?: boolean;
  /** Maximum size of an encoded certificate. @default LIMITS.recordBytes */
  readonly maxBytes?: number;
}

/** A link whose signatures and content have been verified. */
export interface VerifiedLink {
  readonly signed: SignedProposal<DkgProposal>;
  readonly statement: Statement;
  /**
   * The next link refers to this hash. It excludes the signatures, so all valid copies share it.
   */
  readonly hash: Uint8Array;
  readonly bytes: Uint8Array;
}

/** Throws BAD_MESSAGE with the reason that a certificate is invalid. */
export const rejectCertificate = (why: string): never => {
  throw new BzzzError('BAD_MESSAGE', `invalid key certificate: ${why}`);
};

/**
 * Decodes a hex id.
 * @throws INTERNAL if it is not hex.
 */
function decodeHexId(hex: string): Uint8Array {
  const bytes = fromHex(hex);
  assert(bytes !== undefined, 'ID must be hexadecimal');
  return bytes;
}

/** Derives a key id: the tagged SHA-256 of the session id and group key, in lowercase hex. */
export const keyIdOf = (sid: SessionId, groupKey: Uint8Array): KeyId =>
  taggedHashHex('bzzz/key/1', decodeHexId(sid), groupKey) as KeyId;

/**
 * Encodes a link.
 * @param statements in the order of the proposal's participants.
 */
export const encodeCertificate = (
  proposal: Uint8Array,
  statements: readonly Uint8Array[],
): Uint8Array => encode({ v: 1, proposal, statements });

/**
 * Decodes a link and verifies everything that does not depend on other links.
 * @throws BAD_MESSAGE with the reason.
 */
export function openLink(
  bytes: Uint8Array,
  clusterId: ClusterId,
  deps: CertificateDeps = {},
): VerifiedLink {
  const { isVerified = false, suites = SUITE_TABLE } = deps;
  const { open = isVerified ? readStoredEnvelope : openEnvelope } = deps;
  const raw = decode('key certificate', linkSchema, bytes, LIMITS.recordBytes);
  const signed = openProposal(raw.proposal, clusterId, open);
  if (!isDkg(signed))
    return rejectCertificate('the proposal is not for a key generation or reshare');
  const { sid, proposal } = signed;
  const participants = dkgPeers(proposal);
  if (raw.statements.length !== participants.length)
    rejectCertificate('the number of statements does not match the number of participants');
  const [envelope] = raw.statements;
  assert(envelope !== undefined, 'proposal must have participants');
  // All statements must have the same bytes, so only the first is decoded.
  const first = openStatement(clusterId, open, envelope);
  for (const [i, statement] of raw.statements.entries()) {
    const { signer: author, payload: signedBytes } =
      i === 0
        ? { signer: first.author, payload: first.bytes }
        : open(keygenDomain(clusterId, 'statement'), statement);
    if (author !== participants[i])
      rejectCertificate(`statement ${i + 1} is not signed by participant ${i + 1}`);
    if (!equalBytes(signedBytes, first.bytes)) {
      rejectCertificate(`statement ${i + 1} differs from the first statement`);
    }
  }
  const { payload } = first;
  if (payload.sid !== sid) rejectCertificate('the statements belong to a different session');
  const keyId = proposal.kind === 'keygen' ? keyIdOf(sid, payload.groupKey) : proposal.keyId;
  if (payload.keyId !== keyId) rejectCertificate('key ID mismatch');
  const { suite, threshold, parties } = proposal;
  const imported = proposal.kind === 'keygen' ? proposal.imported : undefined;
  if (imported !== undefined && !matchesImport(imported, payload)) {
    rejectCertificate('the key does not match the imported key');
  }
  const ciphersuite = suiteOf(suite, suites);
  if (!isVerified) ciphersuite.checkPublic(threshold, parties.length, payload);
  const hash = taggedHash('bzzz/certificate/1', decodeHexId(sid), first.bytes);
  return { signed, statement: payload, hash, bytes: new Uint8Array(bytes) };
}

/** Whether a session's public output matches the key in an import proposal. */
export const matchesImport = (
  { groupKey, verifyingShares }: ImportedKey,
  outcome: Pick<Statement, 'groupKey' | 'verifyingShares'>,
): boolean =>
  equalBytes(groupKey, outcome.groupKey) &&
  verifyingShares.length === outcome.verifyingShares.length &&
  verifyingShares.every((share, i) => equalBytes(share, outcome.verifyingShares[i] ?? groupKey));

/** A six-digit number. Unlike a counter, it needs no agreement between hosts that create keys. */
const transitVersionOf = (keyId: KeyId): number =>
  100_000 + (Number.parseInt(keyId.slice(0, 8), 16) % 900_000);

/**
 * Checks that a link may follow the previous one, and returns the key that it certifies.
 * @param before the key and link hash of the previous epoch, or undefined for a key's first link.
 * @throws BAD_MESSAGE if the link may not follow.
 */
export function keyOfLink(
  { signed, statement }: VerifiedLink,
  before?: { readonly key: KeyInfo; readonly hash: Uint8Array },
): KeyInfo {
  const { sid, proposal } = signed;
  const { groupKey, commitments, verifyingShares, keyId } = statement;
  const outcome = { groupKey, commitments, verifyingShares };
  const { suite, threshold, parties, requesters } = proposal;
  const linkKey = { suite, threshold, parties, requesters, sid, ...outcome };
  if (proposal.kind === 'keygen') {
    if (before !== undefined) rejectCertificate('only the first link may be a key generation');
    const { name, purpose, owner } = proposal;
    return {
      keyId,
      name,
      purpose,
      ...(owner && { owner }),
      ...(importsKey(proposal) && { imported: true }),
      ...(hasFlag(proposal, 'ownVersion') && { transitVersion: transitVersionOf(keyId) }),
      ...keyConfigOf(proposal),
      epoch: 0,
      ...linkKey,
    };
  }
  if (before === undefined) return rejectCertificate('the first link is not a key generation');
  const { key, hash } = before;
  const same = keyId === key.keyId && suite === key.suite && equalBytes(groupKey, key.groupKey);
  if (!same) rejectCertificate('a link belongs to a different key');
  const participants = dkgPeers(proposal);
  const holders = key.parties.map(({ peerId }) => peerId);
  const isRecovery = hasFlag(proposal, 'recover');
  // A link that jumps follows its predecessor directly, although their epochs are far apart.
  const jumps =
    proposal.keyEpoch > key.epoch &&
    (isRecovery || hasFlag(proposal, 'jump')) &&
    proposal.removed.length > 0;
  if (proposal.keyEpoch === key.epoch || jumps) {
    // A recovery may have used the same holders' shares of an earlier link.
    if (!isRecovery && !equalBytes(proposal.previous, hash))
      rejectCertificate('a link does not match the hash of the previous link');
    const accountedFor = [...participants, ...proposal.removed];
    const dealers = proposal.dealers.filter((peer) => holders.includes(peer));
    if (holders.some((peer) => !accountedFor.includes(peer)))
      rejectCertificate('a link omits a previous holder');
    if (proposal.witnesses.some((peer) => !holders.includes(peer))) {
      rejectCertificate('a witness was not a holder in the previous epoch');
    }
    if (dealers.length !== key.threshold || proposal.dealers.length !== key.threshold) {
      rejectCertificate('the number of dealers does not match the threshold');
    }
  } else if (
    proposal.keyEpoch < key.epoch ||
    holders.some((peer) => !participants.includes(peer))
  ) {
    // Intermediate links may be missing only if every holder of the previous link signed this one.
    rejectCertificate(`a link is not a valid successor of epoch ${key.epoch}`);
  }
  return { ...key, ...linkKey, epoch: proposal.keyEpoch + 1 };
}

/** Returns the epoch of the shares that a link certifies. */
export const epochOf = ({ signed: { proposal } }: VerifiedLink): number =>
  proposal.kind === 'keygen' ? 0 : proposal.keyEpoch + 1;

/** Returns `key` with the holders, verifying shares and epoch of a link. Does no validation. */
export function keyAtLink(
  key: KeyInfo,
  link: VerifiedLink,
  { requesters }: Pick<KeyConfig, 'requesters'> = link.signed.proposal,
): KeyInfo {
  const { sid, proposal } = link.signed;
  const { threshold, parties } = proposal;
  const { commitments, verifyingShares } = link.statement;
  const epoch = epochOf(link);
  return { ...key, threshold, parties, requesters, commitments, verifyingShares, sid, epoch };
}

type Holders = Pick<KeyConfig, 'threshold' | 'parties'>;

/**
 * Whether the middle of three successive links can be omitted from a certificate. It can if every
 * share holder of the first link signed the last link, and the middle link has the same holders as
 * one of its neighbours.
 */
function canOmitLink(
  first: Holders | undefined,
  middle: Holders | undefined,
  last: DkgProposal,
): boolean {
  if (first === undefined || middle === undefined) return false;
  const participants = dkgPeers(last);
  return (
    first.parties.every(({ peerId }) => participants.includes(peerId)) &&
    (sameHolders(middle, first) || sameHolders(middle, last))
  );
}

/**
 * Omits every link that {@link canOmitLink} allows, so that refreshes do not grow the certificate.
 */
export function compactLinks(links: readonly VerifiedLink[]): readonly VerifiedLink[] {
  const kept: VerifiedLink[] = [];
  const proposalAt = (index: number): Holders | undefined => kept.at(index)?.signed.proposal;
  for (const link of links) {
    if (canOmitLink(proposalAt(-2), proposalAt(-1), link.signed.proposal)) kept.pop();
    kept.push(link);
  }
  return kept;
}
