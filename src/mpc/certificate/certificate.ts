/**
 * The certificate of a key: its public key, its holders and its rules, with the signatures behind
 * them. It consists of links (link.ts), one per dealing of shares, and of the changes that operators
 * agreed to (consents.ts). This file reads a certificate by itself, checks that a change will fit,
 * and defines the record kind. What a host believes about a key is decided by history.ts.
 *
 * The record address is `ucxl://g-<base32(keyId[0..19])>:group@<cluster>:key/public`.
 * @module
 */
import type { ClusterId, KeyId } from '../../base/brands.ts';
import { BzzzError, isBadMessage } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Address, series } from '../../ucxl/address.ts';
import { keyAgent } from '../../ucxl/agents.ts';
import type { HeadKind, HeadOrder } from '../../ucxl/kinds.ts';
import * as fixed from '../../ucxl/protocol-addresses.ts';
import { sameHolders } from '../key-config.ts';
import { dkgPeers } from '../proposal.ts';
import type { DkgProposal, KeyInfo, ReshareProposal, SignedProposal } from '../types.ts';
import { openChain } from './chain.ts';
import { type OpenChange, openChange } from './consents.ts';
import {
  certificateFull,
  encodeParts,
  MAX_CHANGES,
  MAX_LINKS,
  needsVersion3,
  type OpenedParts,
} from './encoding.ts';
import {
  advance,
  configHash,
  type HistoryDeps,
  initialHistory,
  type KeyHistory,
  keyOf,
  linkInForce,
  openEvidence,
} from './history.ts';
import { type CertificateDeps, epochOf, mayLeaveOut } from './link.ts';

export { encodeCertificate, keyIdOf } from './link.ts';

/** Media type of a certificate record. */
const CERTIFICATE_TYPE = 'application/vnd.bzzz.certificate+cbor';

/** Estimated upper size of a signed statement without its points, in bytes. */
const STATEMENT_BYTES = 640;
/** Upper size of an encoded point in a statement, for any suite, in bytes. */
const POINT_BYTES = 36;
/** Estimated upper size of a signed consent, in bytes. */
const CONSENT_BYTES = 384;
/** Bytes of the record that stay free, so that every key can still be retired. */
const RETIREMENT_RESERVE_BYTES = 512 + LIMITS.parties * CONSENT_BYTES;

/** A certificate that was read by itself, as a chain (chain.ts). */
export interface Certified {
  /** The key in its newest epoch. */
  readonly keyInfo: KeyInfo;
  /** The proposal of the newest epoch. */
  readonly proposal: SignedProposal<DkgProposal>;
  /** Hash of the newest link; the next epoch's proposal names it as `previous`. */
  readonly hash: Uint8Array;
  readonly chain: KeyHistory;
}

/** The record address of a key's certificate. `clusterName` is the one in the roster. */
export const certificateAddress = (keyId: KeyId, clusterName: string): string =>
  series(fixed.certificateAddress(clusterName, keyId));

/**
 * Checks that a certificate is consistent in itself. That does not make it the current one.
 * @throws BAD_MESSAGE with the reason.
 */
export function verifyCertificate(
  bytes: Uint8Array,
  clusterId: ClusterId,
  certificateDeps: CertificateDeps = {},
): Certified {
  const deps = { ...certificateDeps, clusterId };
  const chain = openChain(openEvidence(bytes, deps), deps);
  const { sealed, hash } = linkInForce(chain);
  return { keyInfo: keyOf(chain), proposal: sealed, hash, chain };
}

/** The chain reading of a certificate; undefined if hosts without the tag `keys/3` refuse it. */
function readAsChain(parts: OpenedParts, deps: HistoryDeps): KeyHistory | undefined {
  try {
    return openChain(parts, deps);
  } catch (error) {
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}

/** Whether hosts without the tag `keys/3` read this state from its certificate. */
export function isPortable(history: KeyHistory, deps: HistoryDeps): boolean {
  const chain = readAsChain(history, deps);
  return chain !== undefined && configHash(chain) === configHash(history);
}

/**
 * The state that a peer claims to have, for an operator to judge. Earlier holders can forge one.
 * @param hash the configuration hash that the peer reported; older hosts report none.
 * @returns undefined if the certificate does not lead to that hash.
 * @throws BAD_MESSAGE, TOO_LARGE.
 */
export function claimedHistory(
  evidence: OpenedParts,
  hash: string | undefined,
  deps: HistoryDeps,
): KeyHistory | undefined {
  const chain = readAsChain(evidence, deps);
  if (hash === undefined || (chain !== undefined && configHash(chain) === hash)) return chain;
  const replayed = advance(initialHistory(evidence), evidence, deps);
  return configHash(replayed) === hash ? replayed : undefined;
}

/**
 * Checks that the certificate still fits into a record after a reshare. Every party does so before
 * it takes part: once it has attested, it waits for a certificate that would otherwise never come.
 * @throws TOO_LARGE.
 */
export function checkReshareFits(
  { key, history, certificate, newest }: CertifiedKey,
  { proposal, envelope }: SignedProposal<ReshareProposal>,
): void {
  const { threshold, parties } = proposal;
  const statement = STATEMENT_BYTES + POINT_BYTES * (threshold + parties.length);
  const link = envelope.length + dkgPeers(proposal).length * statement;
  const replacesNewest = mayLeaveOut(history.at(-1), key, proposal);
  const links = history.length + (replacesNewest ? 0 : 1);
  // The agreed change is stored too. It lists no more than the proposal, so it is no larger.
  const change = sameHolders(proposal, key) ? 0 : envelope.length + key.threshold * CONSENT_BYTES;
  const whole = certificate.length + link + change - (replacesNewest ? newest.length : 0);
  if (links >= MAX_LINKS || whole > LIMITS.recordBytes - RETIREMENT_RESERVE_BYTES) {
    throw certificateFull(key);
  }
}

/** The same check for a change of rules, which needs no new shares. @throws TOO_LARGE. */
export function checkRulesFit(
  { key, certificate, changes }: Pick<CertifiedKey, 'key' | 'certificate'> & { changes: number },
  { body, terms }: OpenChange,
): void {
  if (terms === null) return;
  const whole = certificate.length + body.length + key.threshold * CONSENT_BYTES;
  if (changes + 1 >= MAX_CHANGES || whole > LIMITS.recordBytes - RETIREMENT_RESERVE_BYTES) {
    throw certificateFull(key);
  }
}

/**
 * The same check for the changes that repair a fork. They must also leave space for a reshare.
 * @throws TOO_LARGE.
 */
export function checkResolutionFits(branch: KeyHistory, changes: readonly OpenChange[]): void {
  if (changes.every(({ terms }) => terms === null)) return;
  const sizes = changes.map(({ body }) => body.length + branch.terms.threshold * CONSENT_BYTES);
  const reshare = 2 * linkInForce(branch).bytes.length + Math.max(...sizes);
  const whole = sizes.reduce((sum, size) => sum + size, encodeParts(branch).length + reshare);
  const count = branch.changes.length + changes.length + 2;
  if (count >= MAX_CHANGES || whole > LIMITS.recordBytes - RETIREMENT_RESERVE_BYTES) {
    throw certificateFull(keyOf(branch));
  }
}

interface CertifiedKey {
  readonly key: KeyInfo;
  /** The key at the earlier links of its certificate. */
  readonly history: readonly KeyInfo[];
  readonly certificate: Uint8Array;
  readonly newest: Uint8Array;
}

/** Bits of a change's hash that decide between two changes with the same number. */
const HASH_BITS = 40;

/**
 * The order of replicas in the record store, which older hosts also use to ask for certificates: by
 * epoch, then by the number of changes, then retirement first, then by the smaller hash.
 */
export function orderOf(history: KeyHistory): HeadOrder {
  const { changes, retired } = history;
  const epoch = epochOf(linkInForce(history));
  const last = changes.at(-1);
  if (last === undefined) return [epoch, 0];
  const hash = Number.parseInt(openChange(last.body).id.slice(0, HASH_BITS / 4), 16);
  const rank = 2 * changes.length + (retired === undefined ? 0 : 1);
  return [epoch, rank * 2 ** HASH_BITS + (2 ** HASH_BITS - 1 - hash)];
}

/**
 * Certificates as a record kind: a head record, whose replicas are ordered by {@link orderOf}. That
 * order does not show which certificate is current, because rival links and forks are valid too.
 * Clients therefore get the result of `Keyring.accepted`.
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
    copies: 'newest',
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
    needs: (bytes) =>
      needsVersion3(verifyCertificate(bytes, clusterId, deps).chain)
        ? ('keys/2' as const)
        : undefined,
    order: (bytes) => orderOf(verifyCertificate(bytes, clusterId, deps).chain),
  };
}
