/**
 * The challenge-response exchange of receipts: issues this host's receipts, and fetches and verifies
 * those of other hosts. Both sides yield between keys, so that a batch does not delay signing.
 * @module
 */

import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import type { Direct, Env } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import { currentLink } from '../certificate/history.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import type { Keyring } from '../keys/keyring.ts';
import { type LinkRef, linkRef } from '../keys/links.ts';
import type { Inspection, ShareStore } from '../keys/share-store.ts';
import { dkgPeers } from '../proposal.ts';
import { suiteOf } from '../suites/index.ts';
import type { Suites } from '../suites/types.ts';
import type { KeyShare } from '../types.ts';
import type { Answer } from './machine.ts';
import {
  type Challenge,
  type Claim,
  claimCodec,
  MAX_LISTED_LINKS,
  NONCE_BYTES,
  type Receipt,
  receiptDigest,
  receiptsRpc,
} from './receipt.ts';
import type { BackupFacts, HolderReport, ShareCondition } from './types.ts';

const REQUEST_MS = 15_000;

export interface ExchangeDeps extends Env {
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  readonly direct: Direct;
  readonly tags: TagSupport;
  readonly keyring: Keyring;
  readonly shares: ShareStore;
  readonly suites: Suites;
  readonly lastBackup?: (keyId: KeyId) => BackupFacts | undefined;
  readonly nextTurn: () => Promise<void>;
  /** Fetches a peer's state of a key with `mpc/key-state`. */
  readonly fetchState: (keyId: KeyId, peer: PeerId) => Promise<Claim['state']>;
}

export const unknownReport = (peerId: PeerId): HolderReport => ({
  peerId,
  share: 'unknown',
  checkedAtMs: null,
  isStopped: false,
  retained: [],
  backup: undefined,
});

/** Responds to a challenge. */
export async function issueReceipts(
  challenge: Challenge,
  keyIds: readonly KeyId[],
  deps: ExchangeDeps,
): Promise<readonly Receipt[]> {
  const receipts: Receipt[] = [];
  for (const keyId of new Set(keyIds)) {
    if (receipts.length > 0) await deps.nextTurn();
    const { claim: fields, entry, share } = await ownClaim(keyId, deps);
    using _owned = share?.signingShare;
    const claim = claimCodec.encode(fields);
    let proof: Uint8Array | null = null;
    if (entry !== undefined && share !== undefined) {
      const digest = receiptDigest(challenge, entry, share.index, claim);
      proof = suiteOf(entry.key.suite, deps.suites).proveShare(share, digest, deps.random);
    }
    receipts.push({ keyId, claim, proof });
  }
  return receipts;
}

/**
 * Challenges a host, which may be this one. Yields nothing while the host's version is unknown.
 * @throws PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE, or the peer's error.
 */
export async function* challengeHost(
  peer: PeerId,
  entries: readonly KeyEntry[],
  deps: ExchangeDeps,
): AsyncGenerator<readonly [KeyId, Answer]> {
  const support = deps.tags.support(peer, 'recovery/1');
  let answerFor: (entry: KeyEntry) => Answer | undefined | Promise<Answer>;
  if (peer === deps.self) answerFor = (entry) => ownAnswer(entry, deps);
  else if (support === 'no') answerFor = (entry) => legacyAnswer(peer, entry, deps);
  else if (support === 'yes') answerFor = await fetchReceipts(peer, entries, deps);
  else return;
  for (const entry of entries) {
    if (entry !== entries[0]) await deps.nextTurn();
    const answer = await answerFor(entry);
    if (answer !== undefined) yield [entry.key.keyId, answer];
  }
}

const listed = (links: readonly LinkRef[]): readonly LinkRef[] =>
  links.slice(0, MAX_LISTED_LINKS).map(linkRef);

/** Reads this host's shares of a key from disk. The caller wipes the returned share. */
async function ownClaim(
  keyId: KeyId,
  { keyring, shares, lastBackup, log }: ExchangeDeps,
): Promise<{ claim: Claim; entry: KeyEntry | undefined; share: KeyShare | undefined }> {
  const known = keyring.byId(keyId);
  const facts = lastBackup?.(keyId);
  let found: Inspection | undefined;
  try {
    found = known && (await shares.inspect(known));
  } catch (thrown) {
    log.debug({ keyId }, `failed to read a key share for a receipt: ${errorText(thrown)}`);
  }
  const entry = found?.entry ?? known;
  const claim: Claim = {
    state: entry === undefined ? null : { link: entry.key.sid, config: entry.configHash },
    share: found?.condition ?? (entry === undefined ? 'missing' : 'unreadable'),
    isStopped: shares.isStopped(keyId) || entry?.isRestored === true,
    links: listed(found?.links ?? []),
    backup: facts === undefined ? null : { ...facts, links: listed(facts.links) },
  };
  return { claim, entry, share: found?.share };
}

async function ownAnswer(entry: KeyEntry, deps: ExchangeDeps): Promise<Answer> {
  const { claim, share } = await ownClaim(entry.key.keyId, deps);
  share?.signingShare.wipe();
  return answerOf(deps.self, entry, claim, share !== undefined, deps);
}

/** Sends a challenge, and returns a function that verifies the receipt for one of its keys. */
async function fetchReceipts(
  peer: PeerId,
  entries: readonly KeyEntry[],
  deps: ExchangeDeps,
): Promise<(entry: KeyEntry) => Answer | undefined> {
  const { direct, random, suites, clusterId, self } = deps;
  const nonce = random.bytes(NONCE_BYTES);
  const keyIds = entries.map(({ key }) => key.keyId);
  const { receipts } = await receiptsRpc.call(direct, peer, { v: 1, nonce, keyIds }, REQUEST_MS);
  return (entry) => {
    const { keyId, suite, parties, verifyingShares } = entry.key;
    const receipt = receipts.find((one) => one.keyId === keyId);
    if (receipt === undefined) return undefined;
    const { claim, proof } = receipt;
    const index = parties.find(({ peerId }) => peerId === peer)?.index ?? 0;
    const point = verifyingShares[index - 1];
    const digest = receiptDigest({ clusterId, asker: self, nonce }, entry, index, claim);
    const isProven =
      point !== undefined &&
      proof !== null &&
      suiteOf(suite, suites).verifyShareProof(point, digest, proof);
    return answerOf(peer, entry, claimCodec.decode(claim), isProven, deps);
  };
}

function answerOf(
  peerId: PeerId,
  { key, configHash }: KeyEntry,
  claim: Claim,
  isProven: boolean,
  { clock }: ExchangeDeps,
): Answer {
  const { state, links, isStopped, backup } = claim;
  const hasLink = state?.link === key.sid;
  let share: ShareCondition = claim.share === 'unreadable' ? 'damaged' : claim.share;
  if (share === 'verified' && !hasLink) share = 'outdated';
  if (share === 'verified' && !isProven) share = 'damaged';
  const retained = links.filter(({ sid }) => sid !== key.sid);
  return {
    report: { peerId, share, checkedAtMs: clock.wallMs(), isStopped, retained, backup },
    hasLink,
    confirms: share === 'verified' && state?.config === configHash,
    isProvisional: claim.share === 'unreadable',
  };
}

/**
 * Version 0.3 has neither proofs nor hints. Its report of the same state counts as confirmation. To
 * erase a share, this host must also have signed the link: hosts without any share can forge a link
 * among themselves, and claim to run that version.
 */
async function legacyAnswer(peer: PeerId, entry: KeyEntry, deps: ExchangeDeps): Promise<Answer> {
  const { key, configHash } = entry;
  const state = await deps.fetchState(key.keyId, peer);
  const hasLink = state?.link === key.sid;
  const holds = isHolder(key, peer);
  let share: ShareCondition = hasLink ? 'unverifiable' : 'outdated';
  if (state === null || (hasLink && !holds)) share = 'missing';
  const agrees = share === 'unverifiable' && state?.config === configHash;
  const hasSigned = dkgPeers(currentLink(entry.state).signed.proposal).includes(deps.self);
  const confirms = agrees && (hasSigned || deps.keyring.formerStates(key.keyId).length === 0);
  const report = { ...unknownReport(peer), share, checkedAtMs: deps.clock.wallMs() };
  return { report, hasLink, confirms, isProvisional: holds && !agrees };
}
