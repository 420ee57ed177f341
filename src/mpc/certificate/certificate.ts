/**
 * Key certificates. A certificate is the signed public record of a key: its public key, holders
 * (the hosts with a share) and rules. It contains links and configuration changes. A link (link.ts)
 * records one key generation, refresh or reshare, with a statement of the result signed by every
 * participant. Each link starts a new epoch. A change (consents.ts) carries the signed approvals,
 * or consents, of the holders' operators.
 *
 * This file verifies a certificate on its own, checks that a change will not make it too large, and
 * defines how the record store handles it. Whether a host accepts a certificate as current is
 * decided in history.ts.
 *
 * The record address is `ucxl://g-<base32(keyId[0..19])>:group@<cluster>:key/public`.
 * @module
 */

import type { ClusterId, KeyId } from '../../base/brands.ts';
import { encode } from '../../base/codec.ts';
import { BzzzError, isBadMessage } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Address, series } from '../../ucxl/address.ts';
import { keyAgent } from '../../ucxl/agents.ts';
import type { HeadKind, HeadOrder } from '../../ucxl/kinds.ts';
import * as fixed from '../../ucxl/protocol-addresses.ts';
import { sameHolders } from '../key-config.ts';
import { dkgPeers } from '../proposal.ts';
import type { DkgProposal, KeyConfig, KeyInfo, ReshareProposal, SignedProposal } from '../types.ts';
import { openChain } from './chain.ts';
import { type DecodedChange, decodeChange } from './consents.ts';
import {
  certificateFull,
  encodeParts,
  MAX_CHANGES,
  MAX_LINKS,
  type ParsedCertificate,
} from './encoding.ts';
import {
  advance,
  configHash,
  currentLink,
  type HistoryDeps,
  initialHistory,
  type KeyHistory,
  keyOf,
  openEvidence,
} from './history.ts';
import { type CertificateDeps, canOmitLink, epochOf } from './link.ts';
import type { RecoveryPlan } from './recovery.ts';

export { encodeCertificate, keyIdOf } from './link.ts';

/** Media type of a certificate record. */
const CERTIFICATE_TYPE = 'application/vnd.bzzz.certificate+cbor';

/** Estimated upper bound on the size of a signed statement, excluding its curve points. */
const STATEMENT_BYTES = 640;
/** Upper bound on the size of an encoded curve point in a statement, for any suite. */
const POINT_BYTES = 36;
/** Estimated upper bound on the size of a signed consent. */
const CONSENT_BYTES = 384;
/** Space reserved in the record, so that a key can always be retired. */
const RETIREMENT_RESERVE_BYTES = 512 + LIMITS.parties * CONSENT_BYTES;
/** The space for everything but the retirement. */
const USABLE_BYTES = LIMITS.recordBytes - RETIREMENT_RESERVE_BYTES;
/** Rule changes leave room for this many reshares, so that lost holders can still be replaced. */
const RESERVED_RESHARES = 3;
/** The last change is reserved for the retirement. */
const MAX_RULE_CHANGES = MAX_CHANGES - RESERVED_RESHARES - 1;
/** Estimated upper bounds for a reshare proposal: its fixed part, and each mention of a host. */
const PROPOSAL_BYTES = 768;
const HOST_BYTES = 96;

/** The result of {@link verifyCertificate}. */
export interface VerifiedCertificate {
  /** The key at its latest epoch. */
  readonly keyInfo: KeyInfo;
  /** The proposal of the session that created the latest epoch. */
  readonly proposal: SignedProposal<DkgProposal>;
  /** Hash of the latest link. The proposal for the next epoch carries it as `previous`. */
  readonly hash: Uint8Array;
  readonly chain: KeyHistory;
}

/** Returns the record address of a key's certificate. */
export const certificateAddress = (keyId: KeyId, clusterName: string): string =>
  series(fixed.certificateAddress(clusterName, keyId));

/**
 * Checks that a certificate is internally consistent. A valid certificate may still be outdated.
 * @throws BAD_MESSAGE with the reason.
 */
export function verifyCertificate(
  bytes: Uint8Array,
  clusterId: ClusterId,
  certificateDeps: CertificateDeps = {},
): VerifiedCertificate {
  const deps = { ...certificateDeps, clusterId };
  const chain = openChain(openEvidence(bytes, deps), deps);
  const { signed, hash } = currentLink(chain);
  return { keyInfo: keyOf(chain), proposal: signed, hash, chain };
}

/** Reads a certificate without any state of the key. Returns undefined if it is invalid. */
function tryOpenChain(parts: ParsedCertificate, deps: HistoryDeps): KeyHistory | undefined {
  try {
    return openChain(parts, deps);
  } catch (error) {
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}

/** Whether the certificate, read on its own (chain.ts), yields this host's configuration. */
export function isPortable(history: KeyHistory, deps: HistoryDeps): boolean {
  const chain = tryOpenChain(history, deps);
  return chain !== undefined && configHash(chain) === configHash(history);
}

/**
 * Returns the state of a key that a peer claims to have, so that an operator can review it. The
 * state is not authoritative, because former holders can forge it.
 * @param hash the configuration hash that the peer reported, if any.
 * @returns undefined if the certificate does not produce that hash.
 * @throws BAD_MESSAGE, TOO_LARGE.
 */
export function claimedHistory(
  evidence: ParsedCertificate,
  hash: string | undefined,
  deps: HistoryDeps,
): KeyHistory | undefined {
  const chain = tryOpenChain(evidence, deps);
  if (hash === undefined || (chain !== undefined && configHash(chain) === hash)) return chain;
  const replayed = advance(initialHistory(evidence), evidence, deps);
  return configHash(replayed) === hash ? replayed : undefined;
}

/**
 * Checks that the certificate will still fit in a record after a reshare. Every participant checks
 * this before it joins. Otherwise the participant could sign its statement and then wait for a
 * certificate that can never be stored.
 * @throws TOO_LARGE.
 */
export function checkReshareFits(
  { key, earlierEpochs, certificate, linkBytes }: CertifiedKey,
  { proposal, envelope }: SignedProposal<ReshareProposal>,
): void {
  const link = envelope.length + dkgPeers(proposal).length * statementBytes(proposal);
  const replacesLatest = canOmitLink(earlierEpochs.at(-1), key, proposal);
  const links = earlierEpochs.length + (replacesLatest ? 0 : 1);
  const change = sameHolders(proposal, key) ? 0 : reshareChangeBytes(key, envelope.length);
  const totalBytes = certificate.length + link + change - (replacesLatest ? linkBytes.length : 0);
  if (links >= MAX_LINKS || totalBytes > USABLE_BYTES) {
    throw certificateFull(key);
  }
}

const statementBytes = ({ threshold, parties }: Pick<KeyConfig, 'threshold' | 'parties'>): number =>
  STATEMENT_BYTES + POINT_BYTES * (threshold + parties.length);

/** Apart from the rules and `ca`, a change of holders contains no more than its proposal. */
const reshareChangeBytes = ({ allow, ca, threshold }: KeyConfig, proposalBytes: number): number =>
  proposalBytes +
  (allow === undefined ? 0 : encode(allow).length) +
  (ca === undefined ? 0 : encode(ca).length) +
  threshold * CONSENT_BYTES;

/**
 * The size up to which rule changes may fill a certificate. The rest is reserved for a refresh and
 * {@link RESERVED_RESHARES} reshares that each replace one holder. At most half is reserved, or a
 * key with many holders could never change its rules.
 */
function ruleCapacity(config: KeyConfig): number {
  const { threshold, parties, requesters } = config;
  const participants = parties.length + 1;
  const proposal = PROPOSAL_BYTES + HOST_BYTES * (participants + threshold + requesters.length);
  const link = proposal + participants * statementBytes(config);
  const reserve = link + RESERVED_RESHARES * (link + reshareChangeBytes(config, proposal));
  return USABLE_BYTES - Math.min(reserve, USABLE_BYTES / 2);
}

type ChangedKey = Pick<CertifiedKey, 'key' | 'certificate'> & { readonly changeCount: number };

/** The fraction of the space for rule changes that is used. Reshares can take it above 1. */
export const historyUsage = ({ key, certificate, changeCount }: ChangedKey): number =>
  changeCount === 0
    ? 0
    : Math.max(changeCount / MAX_RULE_CHANGES, certificate.length / ruleCapacity(key));

/**
 * Checks that a change will fit in the certificate. Only a change of holders may use the reserve
 * for reshares, and {@link checkReshareFits} checks its link.
 * @throws TOO_LARGE.
 */
export function checkRulesFit(
  { key, certificate, changeCount }: ChangedKey,
  { body, terms: config }: DecodedChange,
): void {
  if (config === null) return;
  const totalBytes = certificate.length + body.length + key.threshold * CONSENT_BYTES;
  if (changeCount + 1 >= MAX_CHANGES || totalBytes > USABLE_BYTES) throw certificateFull(key);
  if (!sameHolders(config, key)) return;
  if (changeCount < MAX_RULE_CHANGES && totalBytes <= ruleCapacity(config)) return;
  throw new BzzzError('TOO_LARGE', `key ${key.name} has no room for this rule change`, {
    why: 'the remaining space in the key certificate is reserved for refreshing the key and replacing its holders',
    hint: 'create a new key with these rules; this key keeps working under its current rules',
    details: { keyId: key.keyId },
  });
}

/**
 * Checks that the changes that merge two branches of a forked key history will fit in the
 * certificate and leave space for one reshare.
 * @throws TOO_LARGE.
 */
export function checkResolutionFits(branch: KeyHistory, changes: readonly DecodedChange[]): void {
  if (changes.every(({ terms }) => terms === null)) return;
  const sizes = changes.map(({ body }) => body.length + branch.config.threshold * CONSENT_BYTES);
  const reshare = 2 * currentLink(branch).bytes.length + Math.max(...sizes);
  const totalBytes = sizes.reduce((sum, size) => sum + size, encodeParts(branch).length + reshare);
  const count = branch.changes.length + changes.length + 2;
  if (count >= MAX_CHANGES || totalBytes > USABLE_BYTES) {
    throw certificateFull(keyOf(branch));
  }
}

/**
 * Checks that the result of `key recover` will fit. A recovery may use all the space that the key's
 * retirement does not need, including that of intermediate links, which `advance` then drops.
 * @throws TOO_LARGE.
 */
export function checkRecoveryFits({ base, change, config }: RecoveryPlan): void {
  const { threshold, parties } = config;
  const kept = encodeParts({ links: base.links.slice(0, 1), changes: base.changes }).length;
  // The proposal repeats the new configuration, and lists the old holders at most twice.
  const proposal = change.body.length + 512 + 128 * base.config.parties.length;
  const statements =
    parties.length * (STATEMENT_BYTES + POINT_BYTES * (threshold + parties.length));
  const agreed = change.body.length + base.config.threshold * CONSENT_BYTES;
  const retirement = 512 + threshold * CONSENT_BYTES;
  const totalBytes = kept + proposal + statements + agreed + retirement;
  if (change.number >= MAX_CHANGES || totalBytes > LIMITS.recordBytes)
    throw certificateFull(keyOf(base));
}

interface CertifiedKey {
  readonly key: KeyInfo;
  /** The key at each earlier link of its certificate. */
  readonly earlierEpochs: readonly KeyInfo[];
  readonly certificate: Uint8Array;
  readonly linkBytes: Uint8Array;
}

/**
 * Number of bits of a change's hash that break the tie between two changes with the same number.
 */
const HASH_BITS = 40;

/**
 * Ranks a certificate, so that the record store can choose between two certificates of one key. The
 * higher epoch wins, then the higher number of changes, then a retired key, then the smaller hash
 * of the last change.
 */
export function certificateRank(history: KeyHistory): HeadOrder {
  const { changes, retired } = history;
  const epoch = epochOf(currentLink(history));
  const last = changes.at(-1);
  if (last === undefined) return [epoch, 0];
  const hash = Number.parseInt(decodeChange(last.body).id.slice(0, HASH_BITS / 4), 16);
  const rank = 2 * changes.length + (retired === undefined ? 0 : 1);
  return [epoch, rank * 2 ** HASH_BITS + (2 ** HASH_BITS - 1 - hash)];
}

/**
 * Defines certificates as a record kind whose replicas are ranked by {@link certificateRank}. The
 * rank does not prove that a certificate is current, because competing links and forked histories
 * are valid too. Clients therefore get the certificate that this host has accepted
 * (`Keyring.accepted`), even if another has a higher rank.
 */
export function certificateKind(
  clusterId: ClusterId,
  clusterName: string,
  deps: CertificateDeps = {},
): HeadKind {
  const matches = (address: Address): boolean => {
    const known = fixed.parseProtocolAddress(address);
    return known?.record === 'certificate' && known.cluster === clusterName;
  };
  return {
    name: 'certificate',
    cardinality: 'newest',
    maxBytes: LIMITS.recordBytes,
    reserved: true,
    matches,
    verify(address, bytes) {
      const { keyInfo, proposal } = verifyCertificate(bytes, clusterId, deps);
      if (!matches(address) || address.agent !== keyAgent(keyInfo.keyId)) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${series(address)} is not the address of key ${keyInfo.name}`,
        );
      }
      return { writer: proposal.proposal.proposer, type: CERTIFICATE_TYPE };
    },
    order: (bytes) => certificateRank(verifyCertificate(bytes, clusterId, deps).chain),
  };
}
