/**
 * Key certificates. A certificate is the signed public record of a key: its public key, holders
 * (the hosts with a share) and rules. It contains links and configuration changes. A link (link.ts)
 * records one key generation, refresh or reshare, with a statement of the result signed by every
 * participant. Each link starts a new epoch. A change (consents.ts) carries the signed approvals,
 * or consents, of the holders' operators.
 *
 * This file verifies a certificate on its own, and defines how the record store handles it.
 * Whether a host accepts a certificate as current is decided in history.ts, and whether it has room
 * for a change in capacity.ts.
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
import type { DkgProposal, KeyInfo, SignedProposal } from '../types.ts';
import { openChain } from './chain.ts';
import { decodeChange } from './consents.ts';
import type { ParsedCertificate } from './encoding.ts';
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
import { type CertificateDeps, epochOf } from './link.ts';

export { encodeCertificate, keyIdOf } from './link.ts';

/** Media type of a certificate record. */
const CERTIFICATE_TYPE = 'application/vnd.bzzz.certificate+cbor';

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
